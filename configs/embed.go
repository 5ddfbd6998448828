package configs

import (
	_ "embed"

	"consul.internal/internal/hclconf"
)

//go:embed defaults.hcl
var defaultsText []byte

//go:embed dev.hcl
var devText []byte

//go:embed samples/consul.d/agent.hcl
var packagedText []byte

// defaultFile returns defaults.hcl, decoded.
func defaultFile() file {
	f, _ := builtin("defaults.hcl", defaultsText)
	return f
}

// builtin decodes an embedded configuration file and panics if it is invalid. A test decodes
// every such file, so users never see the panic.
func builtin(name string, text []byte) (f file, set hclconf.Positions) {
	root, err := hclconf.Parse(name, text)
	if err == nil {
		set, err = hclconf.Decode(root, &f, hclconf.Options{})
	}
	if err != nil {
		panic("configs: " + err.Error())
	}
	return f, set
}
