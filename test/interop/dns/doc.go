// Package dns tests the agent against common DNS software: clients, forwarders and
// secondaries. Each test runs the installed program against a real agent on loopback, and
// is skipped if the program is missing. The package is a separate module so that the main
// test suite does not run third-party programs. It contains only tests.
package dns
