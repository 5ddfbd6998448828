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
// A page's commands run in order, as a reader would type them. Each page gets its own
// network, mount and PID namespaces, so agents can listen on the default ports.
// testdata/PAGE.sh defines the page's machines and initial setup. Running the commands
// requires root; without it the test reports a skip.
//
// There is nothing to import here.
package docs
