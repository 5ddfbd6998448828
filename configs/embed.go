package configs

import (
	"embed"
	"io/fs"

	"consul.internal/internal/hclconf"
)

//go:embed defaults.hcl
var defaultsText []byte

//go:embed dev.hcl
var devText []byte

//go:embed samples
var samples embed.FS

// Samples returns the sample configuration files consul.d/agent.hcl (a single server on
// loopback) and consul.d/services.hcl.
func Samples() fs.FS {
	sub, err := fs.Sub(samples, "samples")
	if err != nil {
		panic("configs: " + err.Error()) // the directory is embedded above
	}
	return sub
}

// defaultFile returns defaults.hcl, decoded.
func defaultFile() file {
	f, _ := builtin("defaults.hcl", defaultsText)
	return f
}

// builtin decodes an embedded configuration file and panics if it is invalid. A test decodes
// every such file, so users never see the panic.
func builtin(name string, text []byte) (f file, set hclconf.Found) {
	root, err := hclconf.Parse(name, text)
	if err == nil {
		set, err = hclconf.Decode(root, &f, hclconf.Options{})
	}
	if err != nil {
		panic("configs: " + err.Error())
	}
	return f, set
}
