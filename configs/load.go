package configs

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"consul.internal/internal/fault"
	"consul.internal/internal/hclconf"
	"consul.internal/internal/untrusted"
	"consul.internal/model/condition"
)

// Load parses the agent command's arguments and loads the configuration sources they name. It
// returns the settings and any warnings to log, or an error listing every problem found.
// Environment variables are not consulted.
func Load(args []string, host Host) (*Settings, []string, error) {
	return Image{}.Load(args, host)
}

// Load is like the function Load, and adds the sources of the image.
func (i Image) Load(args []string, host Host) (*Settings, []string, error) {
	in := &Input{Image: i}
	fs := in.FlagSet()
	fs.SetOutput(io.Discard)
	if err := fs.Parse(args); err != nil {
		return nil, nil, fault.With(fault.Invalid, err)
	}
	if err := Extra(fs.Args()); err != nil {
		return nil, nil, err
	}
	return Resolve(in, host)
}

// Validate checks files and directories for "consul validate". Problems with the local network
// are only warnings, since the files may be intended for a different machine.
func Validate(paths []string, format string, host Host) (*Settings, []string, error) {
	return Resolve(&Input{Files: paths, Format: format, CheckOnly: true}, host)
}

// Resolve reads, merges and validates all sources of the input. A reload calls it again with the same input.
//
// The error is marked with fault.Mistake if the configuration has to be corrected. It is not marked if every problem may be
// transient, such as an address that the machine does not have yet.
func Resolve(in *Input, host Host) (*Settings, []string, error) {
	l := newLoader(in)
	switch in.Format {
	case "", "hcl", "json":
	default:
		return nil, nil, fault.Mistake(fault.Newf(fault.Invalid, "-config-format must be either 'hcl' or 'json', not %q", in.Format))
	}
	l.sources()
	return l.resolve(host, nil)
}

// sources loads the files, then the image's variable, and then the fragments.
func (l *loader) sources() {
	for _, path := range l.in.paths() {
		l.path(path)
	}
	if l.in.Image.hasLocalConfig() {
		l.text(localConfigVariable, []byte(l.in.Image.LocalConfig), "json")
	}
	for i, text := range l.in.Fragments {
		l.text(fmt.Sprintf("flags-%d.hcl", i), []byte(text), "hcl")
	}
}

func newLoader(in *Input) *loader {
	l := &loader{in: in, where: hclconf.Positions{}, merged: defaultFile()}
	l.opts = hclconf.Options{Loose: true, Warn: l.warn, Seen: l.idle}.Many()
	l.imageDefaults()
	if in.Dev {
		dev, set := builtin("dev.hcl", devText)
		(&merger{set: set}).merge("", reflect.ValueOf(&l.merged).Elem(), reflect.ValueOf(dev))
	}
	return l
}

// resolve merges the command-line flags over the loaded sources and returns the resulting settings. The destination is nil unless
// the agent is moving to a new address.
func (l *loader) resolve(host Host, to *destination) (*Settings, []string, error) {
	in := l.in
	l.imageVariables(host)
	l.takeFlags()
	l.imageDataDir()
	l.avoidVolatileDataDir(host)
	if len(l.errs) > 0 {
		return nil, nil, invalid(joinProblems(l.errs), len(l.errs) > l.passing)
	}
	l.implied()
	if l.keepsACLsOff() {
		l.warn(l.where["acl.enabled"], ACLsStayOff)
	}
	l.warnOverridden()
	inherited := l.inherit()
	found := &findings{where: l.where, checkOnly: in.CheckOnly, warnings: l.warnings}
	r := &resolver{
		findings: found, f: &l.merged, host: host, dev: in.Dev, sources: in.paths(), moveTo: to,
		loc: &locator{findings: found, f: &l.merged, host: host},
	}
	s := r.settings()
	s.input, s.texts, s.certificates = in, l.texts, s.sumCertificates()
	s.inherited, s.Raft.MarkUnused = inherited, inherited.founds
	if err := r.err(); err != nil {
		return nil, nil, invalid(err, len(r.errs) > r.passing)
	}
	for _, d := range s.VolatileDirs(host) {
		r.warnings = append(r.warnings, d.Problem()+": "+condition.DataNotOnVolume.Next())
	}
	return s, r.warnings, nil
}

// invalid marks err as fault.Invalid, and also as a configuration mistake if mistake is true.
func invalid(err error, mistake bool) error {
	if mistake {
		err = fault.Mistake(err)
	}
	return fault.With(fault.Invalid, err)
}

// loader merges configuration sources into a single file struct.
type loader struct {
	in          *Input
	opts        hclconf.Options
	merged      file
	texts       []sourceText      // the text of every loaded source, in order
	where       hclconf.Positions // the source that set each key
	warnings    []string
	errs        []error
	passing     int // number of errs that may be transient
	assignments []assignment
	// Whether a source sets the legacy keys that implicitly enable ACLs or token replication.
	olderACL, olderReplication bool
	comparing                  bool // set by Merge: positions are dropped, and values that cannot be decoded are skipped
	textsOnly                  bool // set by Reread: the sources are read, but not parsed
}

// implied enables the features that legacy keys imply, unless the current keys are set explicitly.
// It returns the keys that it has set.
func (l *loader) implied() (keys []string) {
	on := true
	if _, said := l.where["acl.enabled"]; l.olderACL && !said {
		l.merged.ACL.Enabled = &on
		keys = append(keys, "acl.enabled")
	}
	if _, said := l.where["acl.enable_token_replication"]; l.olderReplication && !said {
		l.merged.ACL.EnableTokenReplication = &on
		keys = append(keys, "acl.enable_token_replication")
	}
	return keys
}

// ACLsStayOff is the warning about acl_datacenter beside acl.enabled = false.
const ACLsStayOff = "ACLs are off because acl.enabled is false, but Consul turns them on if acl_datacenter is set: " +
	"set acl.enabled = true, or replace acl_datacenter with primary_datacenter"

// keepsACLsOff reports whether ACLs are off although acl_datacenter is set. Call it after implied.
func (l *loader) keepsACLsOff() bool { return l.olderACL && !value(l.merged.ACL.Enabled) }

func (l *loader) fail(format string, args ...any) {
	l.errs = append(l.errs, fmt.Errorf(format, args...))
}

// failStat records an error from os.Stat. A missing path counts as transient, because a mount or another program may still create
// it.
func (l *loader) failStat(path string, err error) {
	l.fail("config: Open failed on %s. %w", path, opened(err))
	if errors.Is(err, os.ErrNotExist) {
		l.passing++
	}
}

// path loads a configuration file, or all configuration files in a directory.
func (l *loader) path(path string) {
	info, err := os.Stat(path)
	if err != nil {
		l.failStat(path, err)
		return
	}
	if !info.IsDir() {
		format := l.format(path)
		if format == "" {
			l.fail("file %s has unknown extension; must be .hcl or .json, or config format must be set", path)
			return
		}
		l.file(path, format, openNamed)
		return
	}
	entries, err := os.ReadDir(path) // sorted by name
	if err != nil {
		l.fail("config: Readdir failed on %s. %w", path, err)
		return
	}
	for _, e := range entries {
		full := filepath.Join(path, e.Name())
		if what := hclconf.Byproduct(full); what != "" {
			l.warnings = append(l.warnings, SkippedFile+full+", which is "+what)
			continue
		}
		info, err := os.Stat(full) // follows symlinks
		if err != nil {
			l.failStat(full, err)
			continue
		}
		if info.IsDir() || (e.Name() == EnvFile && l.format(full) == "") || l.in.namesItself(full) {
			continue
		}
		format := l.format(full)
		if format == "" || !info.Mode().IsRegular() {
			l.warnings = append(l.warnings, SkippedFile+full+", extension must be .hcl or .json, or config format must be set")
			continue
		}
		l.file(full, format, openFound)
	}
}

// opened rewrites an os.Stat error as the more familiar os.Open error.
func opened(err error) error {
	if pe, ok := errors.AsType[*os.PathError](err); ok {
		return &os.PathError{Op: "open", Path: pe.Path, Err: pe.Err}
	}
	return err
}

// format returns the format of the file at path, or "" if it is unknown.
func (l *loader) format(path string) string {
	if l.in.Format != "" {
		return l.in.Format
	}
	switch strings.ToLower(filepath.Ext(path)) {
	case ".hcl":
		return "hcl"
	case ".json":
		return "json"
	}
	return ""
}

// openNamed opens a file that the operator has named, which may be a pipe.
func openNamed(path string) (io.ReadCloser, error) { return os.Open(path) }

// openFound opens a file in a directory. Root's commands read it too, and the agent's user may own the directory.
func openFound(path string) (io.ReadCloser, error) {
	text, err := untrusted.ReadTarget(path, hclconf.MaxInput)
	return io.NopCloser(bytes.NewReader(text)), err
}

func (l *loader) file(path, format string, open func(string) (io.ReadCloser, error)) {
	f, err := open(path)
	if err != nil {
		l.fail("config: Open failed on %s. %w", path, err)
		return
	}
	defer f.Close()
	text, err := hclconf.Read(path, f)
	if _, encoding := errors.AsType[hclconf.Errors](err); encoding {
		l.errs = append(l.errs, &parseError{name: path, err: err})
		return
	}
	if err != nil {
		l.fail("config: Read failed on %s. %w", path, err)
		return
	}
	if len(bytes.TrimSpace(text)) == 0 {
		l.warnings = append(l.warnings, path+": the file is empty")
		return
	}
	if !l.in.Image.repeats(text) {
		l.text(path, text, format)
	}
}

func (l *loader) text(name string, text []byte, format string) {
	l.texts = append(l.texts, sourceText{name, format, text})
	if l.textsOnly {
		return
	}
	parse := l.opts.Parse
	if format == "json" {
		parse = l.opts.ParseJSON
	}
	root, err := parse(name, text)
	if err == nil {
		err = l.take(root, false)
	}
	if err == nil {
		return
	}
	l.errs = append(l.errs, &parseError{name: name, err: err})
}

// take decodes root and merges it into l.merged. If root comes from the flags, a decoding error
// is recorded in l.errs as well as returned.
func (l *loader) take(root *hclconf.Node, flags bool) error {
	l.olderACL = l.olderACL || root.Get("acl_datacenter") != nil
	l.olderReplication = l.olderReplication || root.Get("acl_replication_token") != nil
	l.warnings = append(l.warnings, Renew(root)...)
	if l.comparing {
		clearPositions(root)
	}
	var f file
	found, err := hclconf.Decode(root, &f, l.opts)
	if err != nil && !l.comparing {
		if flags {
			l.errs = append(l.errs, err)
		}
		return err
	}
	assigned := func(key, value string) { l.assignments = append(l.assignments, assignment{key, value, found[key]}) }
	(&merger{set: found, listsFirst: flags, assigned: assigned}).merge("", reflect.ValueOf(&l.merged).Elem(), reflect.ValueOf(f))
	maps.Copy(l.where, found)
	return nil
}

// parseError lists all errors found in one file.
type parseError struct {
	name string
	err  error
}

func (e *parseError) Unwrap() error { return e.err }

func (e *parseError) Error() string {
	return fmt.Sprintf("failed to parse %s: %s", e.name, counted(strings.Split(e.err.Error(), "\n")))
}

// counted formats lines as a bulleted list under an "N errors occurred" heading.
func counted(lines []string) string {
	if len(lines) == 1 {
		return "1 error occurred:\n\t* " + lines[0] + "\n"
	}
	return fmt.Sprintf("%d errors occurred:\n\t* %s\n", len(lines), strings.Join(lines, "\n\t* "))
}

// warn records a warning with its position.
func (l *loader) warn(at hclconf.Range, msg string) {
	l.warnings = append(l.warnings, hclconf.Place(at)+": "+msg)
}

// idle warns about a key that has no effect. It stays silent if the value merely disables
// something (false, "") or matches the fixed behavior given by the field's "always" tag.
func (l *loader) idle(name string, field reflect.StructField, key hclconf.Field) {
	why, always, later := field.Tag.Get("ignored"), field.Tag.Get("always"), field.Tag.Get("later")
	switch {
	case why == "" && later == "", always == "any", always == "true" && key.Value.Bool, always == "" && asksNothing(key.Value):
		return
	case later == "enterprise" && l.in.LocalOnly && strings.HasPrefix(name, "service"):
		l.errs = append(l.errs, fmt.Errorf("%s: %s is a Consul Enterprise feature: remove it to act on the local object", hclconf.Place(key.KeyRange), name))
		return
	case why != "":
	case later == "enterprise":
		why = "it configures a Consul Enterprise feature"
	case later == "mesh":
		why = "it configures a service mesh feature that is not implemented"
	default:
		why = "it configures a feature that is not implemented"
	}
	l.warn(key.KeyRange, name+" has no effect: "+why)
}

// asksNothing reports whether n merely disables features. An empty block does not count,
// because it requests the defaults.
func asksNothing(n *hclconf.Node) bool {
	switch n.Kind {
	case hclconf.Null:
		return true
	case hclconf.Bool:
		return !n.Bool
	case hclconf.String:
		return n.Text == "" || n.Text == "default"
	case hclconf.Number:
		return strings.HasPrefix(n.Text, "-") || n.Text == "0"
	case hclconf.List:
		return !slices.ContainsFunc(n.Items, func(i *hclconf.Node) bool { return !asksNothing(i) })
	case hclconf.Object:
		return len(n.Fields) > 0 && !slices.ContainsFunc(n.Fields, func(f hclconf.Field) bool { return !asksNothing(f.Value) })
	}
	return false
}
