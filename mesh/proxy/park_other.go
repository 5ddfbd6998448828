//go:build !linux || portable

package proxy

import "syscall"

// parking is a no-op on this platform: idle directions keep their goroutines.
type parking struct{}

func (*parking) open() error                           { return nil }
func (*parking) close()                                {}
func (*parking) run()                                  {}
func (*parking) park(*direction, syscall.RawConn) bool { return false }
func (*parking) resume(*direction)                     {}
