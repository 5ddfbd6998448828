// Package command provides the code shared by all CLI commands: flags, help, the API client and
// output. The commands themselves are in sibling packages.
package command
