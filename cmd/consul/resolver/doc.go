// Package resolver implements "consul resolver", which makes the machine's resolver ask the agent.
//
// With systemd-resolved, the agent gets a network link of its own, with routing domains for its zones. The machine's other name
// servers stay as they are, so outside names never depend on the agent. The unit consul-resolver keeps the link up to date; see
// follower. With a plain resolv.conf, the agent becomes the first name server, and the former servers answer while it is stopped.
// A machine that has both a plain resolv.conf and the NSS module of systemd-resolved gets both changes.
//
// Every change is a set of files. Machine.change writes them, tells the programs that read them, and returns the former files.
// Undoing a change is therefore the same operation as making it.
package resolver
