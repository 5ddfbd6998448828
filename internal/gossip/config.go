package gossip

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"regexp"
	"time"

	"consul.internal/internal/connlimit"
	"consul.internal/internal/fault"
	"github.com/hashicorp/memberlist"
	"go.uber.org/zap"
)

// Network opens the listeners and connections of a pool.
type Network interface {
	Listen(ctx context.Context, addr string) (net.Listener, error)
	ListenPacket(ctx context.Context, addr string) (net.PacketConn, error)
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

// Timers has the intervals and limits of the gossip protocol. The defaults are measured.
type Timers struct {
	ProbeInterval       time.Duration // interval between the probes that a member sends
	ProbeTimeout        time.Duration // wait for an answer before indirect and TCP probes
	IndirectChecks      int           // number of members asked for an indirect probe
	SuspicionMult       int           // number of probe intervals, times log10 of the members, until a suspected member is declared dead
	SuspicionMaxMult    int           // factor on that time while no other member confirms the suspicion
	AwarenessMax        int           // maximum slowdown of probes by a member whose own probes fail
	GossipInterval      time.Duration // interval between packets with new messages
	GossipNodes         int           // number of members that they are sent to
	RetransmitMult      int           // number of times that a message is sent, times log10 of the members
	GossipToTheDead     time.Duration // how long dead members are sent messages, so that they can refute their death
	PushPullInterval    time.Duration // interval between exchanges of full states; it grows in pools of more than 32 members
	StreamTimeout       time.Duration // time limit for an exchange over a stream
	DialTimeout         time.Duration // time limit for connecting a stream
	ReconnectInterval   time.Duration // interval between attempts to reach failed members
	LeavePropagateDelay time.Duration // how long a leaving member stays, so that the message spreads
	BroadcastTimeout    time.Duration // time limit for sending a leave or new tags
}

// Encryption has the keys that encrypt all messages. Without keys they are sent in plain text.
type Encryption struct {
	Keys           []string // base64 of 16, 24 or 32 bytes; the first key encrypts, all decrypt
	KeyringFile    string   // stores the keys and takes precedence over Keys; "" keeps them in memory
	InMemory       bool     // ignore KeyringFile; if the file exists, Keys must not be empty
	VerifyIncoming bool     // reject messages in plain text
	VerifyOutgoing bool     // encrypt all outgoing messages
}

// Config configures the agent's membership in one pool.
type Config struct {
	Name             string         // unique in the pool
	NodeID           string         // owns the name and never changes
	Bind             netip.AddrPort // port 0 selects a free one
	Advertise        netip.AddrPort // address for the other members; an invalid address or port 0 means that of Bind
	Label            string         // separates pools: messages with another label are rejected
	Tags             map[string]string
	Timers           Timers
	Encryption       Encryption
	SnapshotPath     string // file with the known members, for restarts; optional
	RejoinAfterLeave bool   // join the members in the snapshot after a leave too
	// ReconnectTimeout is the time after which a failed member is forgotten, unless its tags say
	// otherwise (TagReconnect).
	ReconnectTimeout time.Duration
	TombstoneTimeout time.Duration
	AllowedCIDRs     []netip.Prefix   // allowed addresses of members; empty allows all
	Streams          connlimit.Limits // limits for incoming connections
	MaxMembers       int              // maximum number of members
}

const (
	// minReconnect is the minimum of reconnect_timeout. With less, an outage at night would make
	// the pool forget nodes.
	minReconnect = 8 * time.Hour
	// reconnectTimeout is the default of reconnect_timeout, as in Consul.
	reconnectTimeout = 72 * time.Hour
	// tombstoneTimeout is how long members that left are remembered, so that delayed messages do
	// not bring them back.
	tombstoneTimeout = 24 * time.Hour
	// maxMembers is twice the size that the timers were chosen for.
	maxMembers = 20_000
	// maxName is serf's limit.
	maxName = 128
)

// DefaultLAN returns the defaults for a pool within a datacenter.
//
// TestSweep compares settings: 40 failures of one of 5 members, and 100 minutes or more with 30 %
// packet loss. With these settings a failure is known to all members after 2.4 s (median; 3.7 s at
// most), and there were 4 false failures in 100 minutes, which was one death seen by 4 members.
// RetransmitMult matters most: 6 gave 77 false failures in 120 minutes, 10 gave 30, and 14 gave 8.
// A ProbeInterval of 400 ms with SuspicionMult 4 gave 12 in 100 minutes. 500 ms with 4 gave 4, but
// took 2.9 s.
//
// A reported failure is therefore no proof. Call Pool.Ping before acting on it. To react sooner, use
// Pool.Suspects and Pool.Unresponsive.
func DefaultLAN() Config {
	return Config{
		Timers: Timers{
			ProbeInterval: 500 * time.Millisecond, ProbeTimeout: 250 * time.Millisecond, IndirectChecks: 3,
			SuspicionMult: 3, SuspicionMaxMult: 4, AwarenessMax: 8,
			GossipInterval: 100 * time.Millisecond, GossipNodes: 4, RetransmitMult: 14,
			GossipToTheDead: 30 * time.Second, PushPullInterval: 10 * time.Second,
			StreamTimeout: 10 * time.Second, DialTimeout: 2 * time.Second, ReconnectInterval: 5 * time.Second,
			LeavePropagateDelay: time.Second, BroadcastTimeout: 5 * time.Second,
		},
		Encryption:       Encryption{VerifyIncoming: true, VerifyOutgoing: true},
		ReconnectTimeout: reconnectTimeout, TombstoneTimeout: tombstoneTimeout,
		// A member has one or two open streams. A few members can share an address.
		Streams: connlimit.Limits{Total: 256, PerAddress: 32}, MaxMembers: maxMembers,
	}
}

// DefaultWAN returns the defaults for a pool across datacenters. It is slower, for round trips of a
// few hundred milliseconds.
func DefaultWAN() Config {
	c := DefaultLAN()
	t := &c.Timers
	t.ProbeInterval, t.ProbeTimeout = 2*time.Second, time.Second
	t.SuspicionMult, t.SuspicionMaxMult, t.AwarenessMax = 5, 6, 8
	t.GossipInterval, t.GossipNodes = 250*time.Millisecond, 4
	t.GossipToTheDead, t.PushPullInterval = time.Minute, time.Minute
	t.StreamTimeout, t.DialTimeout, t.ReconnectInterval = 30*time.Second, 5*time.Second, 10*time.Second
	return c
}

var validName = regexp.MustCompile("^[^\\s\\pC/\\\\\"'<>&]+$")

// ValidName returns an error if a member cannot have this name.
func ValidName(name string) error {
	switch {
	case name == "":
		return fault.Newf(fault.Invalid, "the gossip member has no name: set node_name")
	case len(name) > maxName:
		return fault.Newf(fault.Invalid, "the node name %.20q... has %d characters; the maximum is %d", name, len(name), maxName)
	case !validName.MatchString(name):
		return fault.Newf(fault.Invalid, "the node name %q has a space, a quote, a slash or another character that names cannot have; letters, digits and '-' are best", name)
	}
	return nil
}

// Validate returns all errors in the configuration.
func (c Config) Validate() error {
	errs := []error{ValidName(c.Name)}
	wrong := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fault.Newf(fault.Invalid, format, args...))
		}
	}
	wrong(c.NodeID == "", "the member has no node ID")
	wrong(!c.Bind.Addr().IsValid(), "no address to bind to")
	wrong(c.Bind.Addr().IsValid() && c.Bind.Addr().IsUnspecified() && !c.Advertise.Addr().IsValid(),
		"bound to all addresses: name the one that others shall use (advertise_addr)")
	wrong(c.Advertise.Addr().IsValid() && c.Advertise.Addr().IsUnspecified(), "%s cannot be advertised", c.Advertise.Addr())
	wrong(len(c.Label) > memberlist.LabelMaxSize, "the label %.20q... is too long", c.Label)
	wrong(c.ReconnectTimeout < minReconnect, "reconnect timeout %v is less than %v", c.ReconnectTimeout, minReconnect)
	wrong(c.TombstoneTimeout <= 0, "the tombstone timeout must be positive")
	wrong(c.MaxMembers <= 0, "the maximum number of members must be positive")
	t := c.Timers
	for _, d := range []struct {
		name string
		d    time.Duration
	}{
		{"probe interval", t.ProbeInterval}, {"probe timeout", t.ProbeTimeout}, {"gossip interval", t.GossipInterval},
		{"push/pull interval", t.PushPullInterval}, {"stream timeout", t.StreamTimeout}, {"dial timeout", t.DialTimeout},
		{"reconnect interval", t.ReconnectInterval}, {"broadcast timeout", t.BroadcastTimeout},
	} {
		wrong(d.d <= 0, "the %s must be positive", d.name)
	}
	wrong(t.ProbeTimeout > t.ProbeInterval, "probe timeout %v is longer than the probe interval %v", t.ProbeTimeout, t.ProbeInterval)
	wrong(t.SuspicionMult < 1 || t.SuspicionMaxMult < 1, "the suspicion multipliers must be at least 1")
	wrong(t.GossipNodes < 1 || t.RetransmitMult < 1 || t.AwarenessMax < 1, "gossip nodes, retransmit and awareness multipliers must be at least 1")
	_, err := parseKeys(c.Encryption.Keys)
	return errors.Join(append(errs, err)...)
}

// Deps has the dependencies of a Pool.
type Deps struct {
	Logger *zap.Logger
	// Check returns an error if a node cannot be a member. It must not block or call the pool,
	// because memberlist holds its lock. Optional.
	Check func(Member) error
	// Network is optional. The default is the system's network.
	Network Network
	// ReceivesReports reports whether the member with these tags receives reports of unanswered
	// probes (Pool.Suspects). Optional.
	ReceivesReports func(tags map[string]string) bool
}
