//go:build !linux || portable

package agentunit

// act does nothing, because only Linux lets one thread take on the rights of another user.
func (*User) act(func()) {}
