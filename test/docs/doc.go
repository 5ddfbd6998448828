// Package docs tests the examples in the documentation. Every fenced block in
// README.md and in the folders of docs is checked according to its info string:
//
//	hcl, json          agent configuration; must load without a warning
//	hcl server         the same, for a server
//	hcl rules          ACL rules
//	hcl entry          a config entry
//	json data          arbitrary JSON
//	sh                 commands, each of which must succeed
//	console            commands prefixed with "$ ", followed by their output, in which
//	                   "..." matches anything; retried for a few seconds
//	sh install=WHY     commands that cannot run here, such as apt; they are parsed, and
//	                   their consul flags and make targets must exist
//	conf, yaml, text   other programs' files and plain text
//
// The info string may also contain these options:
//
//	file=PATH          write the block to PATH on the page's machine
//	on=NAME,NAME       use these machines instead of the page's first one
//	together           run on those machines concurrently rather than in turn
//	background         do not wait for the command; stop it at the end of the page
//	needs=PROGRAM      run only if PROGRAM is installed; otherwise report a skip
//	setup=NAME         continue on new machines, which testdata/NAME.sh defines
//
// The tests replace YOUR-GOSSIP-KEY with a key, as the reader does. No block may show a valid key.
//
// A page's commands run in order, as a reader would type them. Each page gets its own
// network, mount and PID namespaces, so agents can listen on the default ports.
// testdata/PAGE.sh defines the page's machines and initial setup. Running the commands
// requires root; without it the test reports a skip.
//
// # Enrolled clusters
//
// A setup that sources testdata/enrolled.sh builds its cluster with the real commands:
//
//	. "$TOP/test/docs/testdata/enrolled.sh"
//	first server-1 10.0.0.1                  # the page's first machine
//	machine web-1 10.0.0.11
//	init                                     # consul init, with any flags
//	enroll web-1 -service=web                # consul invite with these flags, and consul enroll
//	configure web-1 web.hcl <<<'service {}'  # a file in /etc/consul.d, and a reload
//	at web-1 <<<'consul members'             # any commands, as root
//
// Each machine needs init, enroll or package, which only installs. The option
// setup=first-server gives a single enrolled server.
//
// The page's commands then run as a user without a token, and cannot read root's
// files. sudo makes that user root of that machine, and drops the environment. Each
// machine's shell keeps its variables from block to block. All machines share the
// working directory, which simulates files that the reader copies. Root writes the
// files that have an absolute path, with mode 0644.
//
// Before its first section, a guide has a paragraph that says on which machine of an
// "enrolled" cluster its commands run, and with which "token". Otherwise its first line
// says that it is about a cluster "by hand". A section with such a setup of its own says
// so before its first block.
//
// There is nothing to import here.
package docs
