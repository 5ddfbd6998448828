package configs

import (
	"bytes"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"consul.internal/internal/hclconf"
)

// The variables of the container image. Only the Dockerfile sets the first; the others are those of Consul's official image.
const (
	imageDirVariable        = "CONSUL_IMAGE_DIR"
	configDirVariable       = "CONSUL_CONFIG_DIR"
	dataDirVariable         = "CONSUL_DATA_DIR"
	localConfigVariable     = "CONSUL_LOCAL_CONFIG"
	bindInterfaceVariable   = "CONSUL_BIND_INTERFACE"
	clientInterfaceVariable = "CONSUL_CLIENT_INTERFACE"
)

// Image holds the sources that the container image adds to an agent's command line. The zero value adds nothing.
//
// Later sources override earlier ones: the default data_dir, Dir/config, ConfigDir, the files of the command line, LocalConfig,
// the -hcl fragments, DataDir, the interfaces, and the other flags.
type Image struct {
	Dir             string // contains config and data; empty outside the image, where the other fields only cause warnings
	LocalConfig     string // JSON
	BindInterface   string
	ClientInterface string

	ConfigDir, DataDir     string
	Bind, Client, UID, GID string // only cause warnings
}

// ImageOf reads the image's variables from an environment.
func ImageOf(getenv func(string) string) Image {
	return Image{
		Dir: getenv(imageDirVariable), LocalConfig: strings.TrimSpace(getenv(localConfigVariable)),
		BindInterface: getenv(bindInterfaceVariable), ClientInterface: getenv(clientInterfaceVariable),
		ConfigDir: getenv(configDirVariable), DataDir: getenv(dataDirVariable),
		Bind: getenv("CONSUL_BIND"), Client: getenv("CONSUL_CLIENT"), UID: getenv("CONSUL_UID"), GID: getenv("CONSUL_GID"),
	}
}

// Inside reports whether the program runs in the image.
func (i Image) Inside() bool { return i.Dir != "" }

func (i Image) configDir() string { return filepath.Join(i.Dir, "config") }

func (i Image) dataDir() string { return filepath.Join(i.Dir, "data") }

func (i Image) hasLocalConfig() bool { return i.Inside() && i.LocalConfig != "" }

// repeats reports whether a file has the same text as LocalConfig. The official image leaves such a copy in a mounted directory.
func (i Image) repeats(text []byte) bool {
	return i.hasLocalConfig() && string(bytes.TrimSpace(text)) == i.LocalConfig
}

// configDirs returns the directories that the image always loads, in that order.
func (i Image) configDirs() []string {
	switch {
	case !i.Inside():
		return nil
	case i.ConfigDir == "":
		return []string{i.configDir()}
	}
	return []string{i.configDir(), filepath.Clean(i.ConfigDir)}
}

// paths returns the files and directories to load. The image's directories come first. One that the command line lists keeps
// its position there, and the next one follows it.
func (in *Input) paths() []string {
	paths, at := slices.Clone(in.Files), -1
	for _, dir := range in.Image.configDirs() {
		if listed := indexOfFile(paths, dir); listed >= 0 {
			at = listed
		} else {
			at++
			paths = slices.Insert(paths, at, dir)
		}
	}
	return paths
}

// namesItself reports whether path is in a directory of the image and also on the command line, which then decides when it is loaded.
func (in *Input) namesItself(path string) bool {
	return slices.Contains(in.Image.configDirs(), filepath.Dir(path)) && containsFile(in.Files, path)
}

// containsFile reports whether one of paths leads to the same file or directory as path.
func containsFile(paths []string, path string) bool { return indexOfFile(paths, path) >= 0 }

// indexOfFile returns the index of the first of paths that leads to the same file or directory as path, or -1.
func indexOfFile(paths []string, path string) int {
	want, err := os.Stat(path)
	if err != nil {
		return -1
	}
	return slices.IndexFunc(paths, func(p string) bool {
		info, err := os.Stat(p)
		return err == nil && os.SameFile(info, want)
	})
}

// imageDefaults sets the default data_dir. Dev mode stores nothing, so it gets no directory.
func (l *loader) imageDefaults() {
	if image := l.in.Image; image.Inside() && !l.in.Dev {
		l.merged.DataDir = new(image.dataDir())
	}
}

// imageVariables merges the addresses of the image's interfaces. Outside the image, it warns about each variable that is set.
func (l *loader) imageVariables(host Host) {
	image := l.in.Image
	for _, v := range []struct{ name, value, flag, key string }{
		{localConfigVariable, image.LocalConfig, "config-file", ""},
		{bindInterfaceVariable, image.BindInterface, "bind", "bind_addr"},
		{clientInterfaceVariable, image.ClientInterface, "client", "client_addr"},
	} {
		switch {
		case v.value == "":
		case !image.Inside():
			l.warnings = append(l.warnings, v.name+" has no effect outside the container image: use -"+v.flag)
		case v.key != "" && l.in.given(v.flag) == "":
			l.takeInterface(host, v.name, v.value, v.key)
		}
	}
	if !image.Inside() { // scripts and units use the remaining names for variables of their own
		return
	}
	const setUser = "set the container's user, and give the mounts to that user"
	for _, v := range []struct{ name, value, remedy string }{
		{"CONSUL_BIND", image.Bind, "use -bind or " + bindInterfaceVariable},
		{"CONSUL_CLIENT", image.Client, "use -client or " + clientInterfaceVariable},
		{"CONSUL_UID", image.UID, setUser},
		{"CONSUL_GID", image.GID, setUser},
	} {
		if v.value != "" {
			l.warnings = append(l.warnings, v.name+" has no effect: "+v.remedy)
		}
	}
}

// imageDataDir applies CONSUL_DATA_DIR, after the flags. Release 0.5.0 ignored that variable, so it yields to a directory in which
// an agent has stored its data.
func (l *loader) imageDataDir() {
	image, without := l.in.Image, value(l.merged.DataDir)
	switch {
	case !image.Inside(), image.DataDir == "", l.in.Dev, absolute(without) == absolute(image.DataDir):
	case l.in.given("data-dir") != "" && !l.in.isDefaultCommand():
		l.warnings = append(l.warnings, dataDirVariable+" has no effect, because -data-dir overrides it: remove one of the two")
	case hasAgentData(without) && hasAgentData(image.DataDir):
		l.warnings = append(l.warnings, fmt.Sprintf(
			"%s has no effect, because both %s and %s contain an agent's data, and the agent uses the first: "+
				"to keep the first, unset the variable; to use the second, stop the agent and move the files of the first to a backup",
			dataDirVariable, without, image.DataDir))
	case hasAgentData(without):
		l.warnings = append(l.warnings, fmt.Sprintf(
			"%s has no effect, because the agent's data is in %s: unset the variable, or stop the agent and move the data to %s",
			dataDirVariable, without, image.DataDir))
	default:
		l.takeVariable(dataDirVariable, "data_dir", image.DataDir)
	}
}

// hasAgentData reports whether an agent has used dir as its data directory.
func hasAgentData(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "node-id"))
	return dir != "" && err == nil
}

// given returns the values of a flag, joined with commas.
func (in *Input) given(flag string) string {
	for _, v := range in.values {
		if v.def.name == flag {
			return v.String()
		}
	}
	return ""
}

// isDefaultCommand reports whether the flags are those of the Dockerfile's CMD, which the user has not written.
func (in *Input) isDefaultCommand() bool {
	if !in.Image.Inside() || in.Dev {
		return false
	}
	defaultDirs := in.given("data-dir") == in.Image.dataDir() && containsFile(in.Files, in.Image.configDir())
	singleServer := in.given("server") == "true" && in.given("bootstrap-expect") == "1"
	return defaultDirs && singleServer && in.given("client") == "0.0.0.0"
}

// takeFlags merges the flags over the other sources. The image's default command yields to a configured data_dir, unless an agent
// has already stored its data in the default directory. Each setting that the command does override gets a warning.
func (l *loader) takeFlags() {
	if !l.in.isDefaultCommand() {
		_ = l.take(l.in.flagTree(), true) // take records the error
		return
	}
	f, own := l.merged, *l.merged.DataDir
	_, hasClient := l.where["client_addr"]
	_, hasServer := l.where["server"]
	used := hasAgentData(l.in.Image.dataDir())
	for _, s := range []struct {
		key     string
		differs bool
	}{
		{"data_dir", used && filepath.Clean(own) != l.in.Image.dataDir()},
		{"client_addr", hasClient && f.ClientAddr != nil && *f.ClientAddr != "0.0.0.0"},
		{"server", hasServer && f.Server != nil && !*f.Server},
		{"bootstrap_expect", f.BootstrapExpect != nil && *f.BootstrapExpect > 1},
	} {
		if s.differs {
			l.warnings = append(l.warnings, s.key+` has no effect, because the image's default command overrides it: use the command "agent"`)
		}
	}
	_ = l.take(l.in.flagTree(), true)
	if !used {
		l.merged.DataDir = &own
	}
}

// takeInterface sets key to the address of the interface that a variable names.
func (l *loader) takeInterface(host Host, variable, name, key string) {
	addr := host.AddressOf(name)
	if !addr.IsValid() {
		here := &locator{findings: &findings{}, host: host}
		l.fail("%s: the interface %q does not exist or has no address; choose one of these: %s", variable, name, choices(here.local()))
		l.passing++
		return
	}
	l.takeVariable(variable, key, addr.String())
}

// takeVariable sets a key, and records the variable as its source.
func (l *loader) takeVariable(variable, key, text string) {
	at := hclconf.Range{Filename: variable}
	root := &hclconf.Node{Kind: hclconf.Object, Range: at}
	root.Graft([]string{key}, hclconf.Field{KeyRange: at, Value: &hclconf.Node{Kind: hclconf.String, Text: text, Range: at}})
	_ = l.take(root, true) // take records the error
}

// AddressOf returns the first IPv4 address of an interface, or else its first stable IPv6 address, or else the zero Addr.
func (h Host) AddressOf(name string) netip.Addr {
	all, _ := h.Interfaces() // on error the list is empty
	for _, i := range all {
		if i.Name != name {
			continue
		}
		if at := slices.IndexFunc(i.Addrs, netip.Addr.Is4); at >= 0 {
			return i.Addrs[at]
		}
		if stable := i.Stable(); len(stable) > 0 {
			return stable[0]
		}
	}
	return netip.Addr{}
}
