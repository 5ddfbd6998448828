// Package tls implements "consul tls".
package tls

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	return command.Set{
		"tls":             tlsCommand,
		"tls ca":          tlsCACommand,
		"tls ca create":   tlsCACreateCommand,
		"tls ca replace":  tlsCAReplaceCommand,
		"tls cert":        tlsCertCommand,
		"tls cert create": tlsCertCreateCommand,
	}
}
