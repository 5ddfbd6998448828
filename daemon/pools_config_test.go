package daemon

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"consul.internal/configs"
	"consul.internal/lan"
)

// settings returns the configuration of an agent with the given name and address.
func settings(name, ip string, server bool) *configs.Settings {
	s := &configs.Settings{Dev: true} // without files
	s.Node.Name, s.Node.Datacenter, s.Server.Enabled = name, "dc1", server
	s.Ports.Server, s.Ports.SerfLAN = 8300, 8301
	at := netip.MustParseAddr(ip)
	s.Addresses.Bind, s.Addresses.AdvertiseLAN, s.Addresses.AdvertiseWAN = at, at, at
	s.Addresses.SerfLAN = netip.AddrPortFrom(at, 8301)
	s.Joining.LAN.RetryInterval, s.Gossip.ReconnectTimeout = time.Second, 8*time.Hour
	if server {
		s.Ports.SerfWAN, s.Addresses.SerfWAN = 8302, netip.AddrPortFrom(at, 8302)
		s.Joining.WAN.RetryInterval, s.Gossip.ReconnectWAN = time.Second, 8*time.Hour
	}
	return s
}

// TestPoolConfig checks that the configured timers override the defaults of a pool, and
// that file names are set only if there is a data directory.
func TestPoolConfig(t *testing.T) {
	s := settings("s1", "10.0.0.1", true)
	s.Gossip.LAN = configs.GossipTiming{ProbeInterval: 3 * time.Second, SuspicionMult: 9}
	got, usual := lanConfig(s, "id"), lan.DefaultConfig()
	usual.Gossip.Timers.ProbeInterval, usual.Gossip.Timers.SuspicionMult = 3*time.Second, 9
	if got.Gossip.Timers != usual.Gossip.Timers {
		t.Errorf("timers %+v", got.Gossip.Timers)
	}
	if got.Gossip.SnapshotPath != "" || got.Gossip.Encryption.KeyringFile != "" {
		t.Error("files are named without a directory")
	}
	s.Dev, s.Paths.DataDir = false, "/d"
	at := []string{lanConfig(s, "id").Gossip.SnapshotPath, wanConfig(s, "id").Gossip.SnapshotPath, wanConfig(s, "id").RemovedPath}
	if got := strings.Join(at, " "); got != "/d/serf/local.snapshot /d/serf/remote.snapshot /d/serf/forgotten.json" {
		t.Errorf("files are %s", got)
	}
}
