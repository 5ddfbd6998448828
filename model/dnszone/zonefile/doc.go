// Package zonefile reads and writes the files of DNS zones: BIND zone files (RFC 1035, section 5) and hosts files.
//
// The DNS library parses the data of each record. This package splits a file into entries and executes its directives, because the
// library neither supports ALIAS nor reports the line number of a valid record. Only CLI commands use this package, so an agent
// never opens a zone file.
package zonefile
