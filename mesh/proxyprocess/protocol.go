// Package proxyprocess runs the proxy for all of a machine's sidecars in a separate process.
//
// The agent's Feed listens on a Unix socket. A Process connects to the Feed, receives the sidecars, and subscribes to the
// certificates, intentions and instances that they need. The Process caches these answers and keeps using them while the agent is
// down. A new Process takes over the listeners and the cache of the old Process, which then drains its connections.
//
// The agent and the proxy may run different releases. A message may therefore gain fields, but no field may change its meaning.
package proxyprocess

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/metrics"
	"consul.internal/mesh/proxy"
	"consul.internal/model/ca"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/definition"
	"consul.internal/model/intention"
	"consul.internal/model/lookups"
	"consul.internal/rpc/codec"
	"consul.internal/view"
)

const (
	// patience is the timeout for sending a message, answering a call, or completing a handover.
	patience = 10 * time.Second
	// maxFrame is the maximum size of a message. The largest is the snapshot of a handover.
	maxFrame = 1 << 30
	// maxKeys limits the number of keys that a Process subscribes to.
	maxKeys = 16384
	// beat is the interval at which the agent and the proxy poll for changes that trigger no notification.
	beat = time.Second
)

// message is one frame between the agent and a Process. Exactly one field is set.
type message struct {
	Settings *Settings `cbor:",omitempty"` // from the agent
	Answer   *answer   `cbor:",omitempty"` // from the agent
	Want     *key      `cbor:",omitempty"` // to the agent: subscribe to a key
	Drop     *key      `cbor:",omitempty"` // to the agent: unsubscribe from a key
	Report   *report   `cbor:",omitempty"` // to the agent
	Call     *call     `cbor:",omitempty"`
	Reply    *call     `cbor:",omitempty"`
}

// Settings is the configuration that the agent pushes to a Process on connect and after each change.
type Settings struct {
	Config   proxy.Config
	LogLevel int8
	Default  intention.Default
	// Datacenters and Joining are All and Partial of the agent's roster.List. Known supplies proxy.AgentSource.Datacenters.
	Datacenters, Known []string
	Joining            bool

	Sidecars map[string]*sidecar // by ID; set by the Feed
	Left     bool                // the agent has left the cluster; set by the Feed
}

// sidecar holds the arguments of proxy.Proxy.Set, except for the ACL token, which stays in the agent.
type sidecar struct {
	Service    *catalog.Service
	Local      definition.Sidecar
	Unit, User string // sent separately, because Local's encoding omits them
}

// key identifies data that a Process subscribes to. If Sidecar is set, the key stands for the certificate of the sidecar with that
// ID. Otherwise it stands for Subject in the view of Datacenter.
type key struct {
	Datacenter string
	Subject    view.Subject
	Sidecar    string
}

// answer is the agent's current value for a key.
type answer struct {
	Key   key
	State view.State
	Err   *failure
	// Loading is true if the agent has just started, so that Err may be temporary. Such an error does not replace a valid cached
	// answer.
	Loading bool

	Found     bool // the service has endpoints
	Name      string
	Mesh      *changefeed.Mesh
	Instances []*catalog.Instance
	// Kept delta-encodes unchanged instances. For each nil in Instances, it holds that instance's index in the previous answer for
	// Key on this connection.
	Kept []int

	Document *changefeed.Document

	Chain      [][]byte
	PrivateKey []byte // PKCS #8
	Roots      *ca.Roots
}

// report holds the status and metrics that a Process sends to the agent every second.
type report struct {
	Process proxy.ProcessStatus
	Metrics []metrics.Delta
	Used    []lookups.Name `cbor:",omitempty"` // the upstreams of new connections
}

// call is a request to the other side, or its reply.
type call struct {
	ID     uint64
	Method string
	Body   []byte // the arguments or result, encoded separately
	Err    *failure
}

// Values of call.Method.
const (
	methodStatus  = "status"  // to a Process
	methodExplain = "explain" // to a Process
	methodRefresh = "refresh" // to a Process
	methodPing    = "ping"    // to the agent; an error also counts as a reply
	methodQuery   = "query"   // to the agent
)

type query struct{ Datacenter, Name, Sidecar string }

// failure is the wire form of an error.
type failure struct {
	Kind fault.Kind
	Text string
}

func failureOf(err error) *failure {
	if err == nil {
		return nil
	}
	return &failure{fault.Of(err), err.Error()}
}

func (f *failure) err() error {
	if f == nil {
		return nil
	}
	return fault.With(f.Kind, errors.New(f.Text))
}

// framer sends and receives length-prefixed CBOR values. It never reads past the end of a value, so that file descriptors can be
// sent next.
type framer struct {
	net.Conn
	codec   *codec.Codec
	sending sync.Mutex
}

// send writes v, and closes the connection if that fails. It is safe for concurrent use.
func (f *framer) send(v any) error {
	data, err := f.codec.Encode(v)
	if err == nil {
		f.sending.Lock()
		defer f.sending.Unlock()
		_ = f.SetWriteDeadline(time.Now().Add(patience))
		_, err = (&net.Buffers{binary.BigEndian.AppendUint32(nil, uint32(len(data))), data}).WriteTo(f.Conn)
	}
	if err != nil {
		_ = f.Close()
	}
	return err
}

func (f *framer) receive(v any) error {
	var head [4]byte
	if _, err := io.ReadFull(f, head[:]); err != nil {
		return err
	}
	size := int64(binary.BigEndian.Uint32(head[:]))
	if size > maxFrame {
		return fmt.Errorf("a message of %d bytes is too long; another program may be using the socket", size)
	}
	data, err := io.ReadAll(io.LimitReader(f, size))
	if err != nil {
		return err
	}
	return f.codec.Decode(data, v)
}
