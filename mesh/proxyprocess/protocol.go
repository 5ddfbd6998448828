// Package proxyprocess runs the proxy for all sidecars of a machine in a process of its own.
//
// The agent's Feed listens on a Unix socket. A Process connects to it, gets the sidecars, and asks for the certificates,
// intentions and instances that they need. It keeps the last answers, and works from them while the agent is away. A new
// Process takes over the listeners and the answers of the old one, which then finishes its connections.
//
// Agents and processes of different releases talk to each other. So a message may gain fields, but none may change its meaning.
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
	"consul.internal/rpc/codec"
	"consul.internal/view"
)

const (
	// patience is how long one side waits for the other to read a message, or to go on with a handover.
	patience = 10 * time.Second
	// maxFrame is the maximum size of a message. The largest is the snapshot of a handover.
	maxFrame = 1 << 30
	// maxKeys is the number of answers that a Process keeps up to date.
	maxKeys = 16384
	// beat is the interval at which both sides look for changes that nothing has announced.
	beat = time.Second
)

// message is one unit on a connection. One of its parts is set.
type message struct {
	Settings *Settings `cbor:",omitempty"` // from the agent
	Answer   *answer   `cbor:",omitempty"` // from the agent
	Want     *key      `cbor:",omitempty"` // to the agent: send the answer, and each later one
	Drop     *key      `cbor:",omitempty"` // to the agent: stop that
	Report   *report   `cbor:",omitempty"` // to the agent
	Call     *call     `cbor:",omitempty"`
	Reply    *call     `cbor:",omitempty"`
}

// Settings is what the agent tells a Process without being asked.
type Settings struct {
	Config   proxy.Config
	LogLevel int8
	Default  intention.Default
	// Datacenters and Joining are for proxy.Deps. Known is for proxy.AgentSource.
	Datacenters, Known []string
	Joining            bool

	Sidecars map[string]*sidecar // by ID; set by the Feed
	Left     bool                // the agent has left the cluster; set by the Feed
}

// sidecar holds the arguments of proxy.Proxy.Set. Its ACL token stays in the agent.
type sidecar struct {
	Service    *catalog.Service
	Local      definition.Sidecar
	Unit, User string // Local does not encode them
}

// key names something that a Process needs: a subject of a view, or the certificate of the sidecar with an ID.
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
	// Loading says that Err may only mean that the agent has just started. It then replaces no earlier answer.
	Loading bool

	Found     bool // the service has endpoints
	Name      string
	Mesh      *changefeed.Mesh
	Instances []*catalog.Instance
	// Kept has an element for each nil in Instances: the position of that instance in the connection's previous answer.
	Kept []int

	Document *changefeed.Document

	Chain      [][]byte
	PrivateKey []byte // PKCS #8
	Roots      *ca.Roots
}

// report is what a Process tells the agent once per beat.
type report struct {
	Process proxy.ProcessStatus
	Metrics []metrics.Delta
}

// call is a request to the other side, or its reply.
type call struct {
	ID     uint64
	Method string
	Body   []byte // encoded by itself
	Err    *failure
}

// Values of call.Method.
const (
	methodStatus  = "status"  // to a Process
	methodExplain = "explain" // to a Process
	methodPing    = "ping"    // to the agent; the error of a release without it is a reply too
	methodQuery   = "query"   // to the agent
)

type query struct{ Datacenter, Name, Sidecar string }

// failure is an error on its way to the other side.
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

// framer sends and receives values, each as its length and its CBOR encoding. It reads no further than a value's end, so
// that file descriptors may follow.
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

func signal(wake chan struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
