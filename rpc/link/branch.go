package link

import (
	"fmt"
	"net"
	"strings"
)

// IsBranch reports whether a datacenter is an enrolled branch. Like certificate verification, it ignores case.
func (s *Links) IsBranch(datacenter string) bool {
	return s.deps.IsBranch != nil && s.deps.IsBranch(strings.ToLower(datacenter))
}

// checkBranches returns an error if a branch would be the hub of a link, or would appear under a second spelling of its name.
func (s *Links) checkBranches(dialer, hub string) error {
	switch {
	case s.IsBranch(hub):
		return fmt.Errorf("datacenter %s is a branch; federation.link must name a server outside of branches", hub)
	case s.IsBranch(dialer) && dialer != strings.ToLower(dialer):
		return fmt.Errorf("the name of branch %s has capital letters; use the name that it was enrolled with", dialer)
	}
	return nil
}

// Carrying returns the link that carries c, if c is a stream of a link or wraps one. Otherwise it returns nil.
func Carrying(c net.Conn) *Link {
	switch c := c.(type) {
	case *stream:
		return c.link
	case interface{ Unwrap() net.Conn }:
		return Carrying(c.Unwrap())
	}
	return nil
}
