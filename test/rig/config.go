//go:build linux

package rig

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
)

// Config configures a Rig.
type Config struct {
	// Dir is the parent of each rig's directory of disk images, mount points and logs. It must
	// be on a real disk, not a memory file system.
	Dir string
	// Seed seeds the random packet loss and jitter.
	Seed uint64
	// Base is where address assignment starts: the first host gets Base.Next().
	Base netip.Addr
	// MTU is the MTU of each host's network device, in bytes.
	MTU int
	// Keep preserves the rig's directory, including the logs, after Close.
	Keep bool
}

// DefaultConfig returns a configuration for tests.
func DefaultConfig() Config {
	return Config{
		Dir: filepath.Join(os.TempDir(), "fault-rig"), Seed: 1,
		Base: netip.AddrFrom4([4]byte{10, 1, 0, 0}),
		MTU:  1500, // as on Ethernet, so that DNS answers and TCP segments have realistic sizes
	}
}

// Validate returns the first error in the configuration, if any.
func (c Config) Validate() error {
	if !filepath.IsAbs(c.Dir) {
		return fmt.Errorf("rig: Dir %q is not an absolute path", c.Dir)
	}
	if !c.Base.Is4() || c.Base.As4()[0] != 10 {
		return fmt.Errorf("rig: Base %v is not in 10.0.0.0/8, which is what the hosts route to the switch", c.Base)
	}
	if c.MTU < 576 || c.MTU > maxFrame {
		return fmt.Errorf("rig: MTU %d is not between 576 and %d", c.MTU, maxFrame)
	}
	return nil
}
