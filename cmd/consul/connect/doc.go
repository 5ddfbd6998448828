// Package connect implements the "consul connect" subcommands.
package connect
