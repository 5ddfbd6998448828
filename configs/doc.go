// Package configs resolves configuration files and command-line flags into a single
// Settings value.
//
// The file struct declares all keys; each block's type is defined next to the code that reads
// it. Struct tags give a key's name, its description, and whether it can be reloaded. Files and
// flags are parsed into trees (internal/hclconf), then strictly decoded, merged and validated.
// Defaults are in defaults.hcl and dev.hcl. Package definition validates services and checks;
// older.go translates deprecated key names.
//
// The package starts nothing and writes nothing. It inspects the machine only through Host.
package configs
