package configs

import (
	"bytes"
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
	localConfigVariable     = "CONSUL_LOCAL_CONFIG"
	bindInterfaceVariable   = "CONSUL_BIND_INTERFACE"
	clientInterfaceVariable = "CONSUL_CLIENT_INTERFACE"
)

// Image holds the sources that the container image adds to an agent's command line. The zero value adds nothing.
//
// Later sources override earlier ones: the default data_dir, Dir/config, the files of the command line, LocalConfig, the -hcl
// fragments, the interfaces, and the other flags.
type Image struct {
	Dir             string // contains config and data; empty outside the image, where the other fields only cause warnings
	LocalConfig     string // JSON
	BindInterface   string
	ClientInterface string
}

// ImageOf reads the image's variables from an environment.
func ImageOf(getenv func(string) string) Image {
	return Image{
		Dir: getenv(imageDirVariable), LocalConfig: strings.TrimSpace(getenv(localConfigVariable)),
		BindInterface: getenv(bindInterfaceVariable), ClientInterface: getenv(clientInterfaceVariable),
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

// paths returns the files and directories to load. The image's directory comes first, unless the command line lists it explicitly.
func (in *Input) paths() []string {
	if !in.Image.Inside() || containsFile(in.Files, in.Image.configDir()) {
		return in.Files
	}
	return append([]string{in.Image.configDir()}, in.Files...)
}

// namesItself reports whether path is in the image's directory and also on the command line, which then decides when it is loaded.
func (in *Input) namesItself(path string) bool {
	return in.Image.Inside() && filepath.Dir(path) == in.Image.configDir() && containsFile(in.Files, path)
}

// containsFile reports whether one of paths leads to the same file or directory as path.
func containsFile(paths []string, path string) bool {
	want, err := os.Stat(path)
	return err == nil && slices.ContainsFunc(paths, func(p string) bool {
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
	_, err := os.Stat(filepath.Join(l.in.Image.dataDir(), "node-id"))
	used := err == nil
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
	at := hclconf.Range{Filename: variable}
	root := &hclconf.Node{Kind: hclconf.Object, Range: at}
	root.Graft([]string{key}, hclconf.Field{KeyRange: at, Value: &hclconf.Node{Kind: hclconf.String, Text: addr.String(), Range: at}})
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
