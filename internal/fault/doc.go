// Package fault gives errors a kind that survives wrapping and RPC. The kind says what
// a caller can do about an error, and the text says what happened. HTTP and DNS each
// map kinds to their own codes. An error can also have a Reason, which identifies its cause.
// No decision depends on the text; old_peers.go has the fallback for peers without reasons.
package fault
