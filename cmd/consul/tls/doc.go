// Package tls implements "consul tls".
package tls

import "consul.internal/cmd/consul/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"tls":             tlsCommand,
		"tls ca":          tlsCACommand,
		"tls ca create":   tlsCACreateCommand,
		"tls cert":        tlsCertCommand,
		"tls cert create": tlsCertCreateCommand,
	}
}
