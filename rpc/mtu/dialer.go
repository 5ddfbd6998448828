package mtu

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/notify"
	"consul.internal/model/condition"
	"go.uber.org/zap"
)

const (
	connectTimeout = 2 * time.Second
	// answerTimeout is how long a probe waits beyond two round trips. It allows for a busy server and a lost packet.
	answerTimeout = time.Second
	// pause is the minimum time between two measurements of a path, and the interval at which its connections are examined.
	pause = 10 * time.Second
	// recheck is how often a path with a packet size limit is probed with full-size packets.
	recheck = time.Minute
	// memory is how long a path is remembered after its last connection.
	memory = 10 * time.Minute
	// maxPaths bounds the number of tracked hosts. Further hosts are dialed without a packet size limit.
	maxPaths = 4096
)

// sockets makes and examines connections. Tests replace it.
type sockets interface {
	// dial connects with packets of at most size bytes; 0 leaves the size to the kernel.
	dial(ctx context.Context, addr string, size int) (net.Conn, error)
	// examine reports whether c is open, and whether the kernel keeps retransmitting one of its segments.
	examine(c net.Conn) (open, repeating bool)
}

// Dialer makes TCP connections to other agents. It sends no probes while its connections work. It measures the path MTU to a
// host when a connection has ended, or keeps retransmitting a segment.
type Dialer struct {
	sockets sockets
	log     *zap.Logger
	ctx     context.Context // canceled by Close
	cancel  context.CancelFunc
	wg      sync.WaitGroup

	mu    sync.Mutex
	paths map[string]*path // by host
}

// path is the MTU state of one remote host. Dialer.mu guards it.
type path struct {
	host       string
	addr       string // where probes are sent
	datacenter string // "" if no caller has named it
	size       int    // maximum packet size in bytes; 0 for no limit
	lasting    bool   // addr comes from Dial, not from DialBrief
	conns      []conn
	used       time.Time     // when it last had a connection
	suspect    chan struct{} // asks for a measurement; capacity 1
}

// conn is a connection that was made on a path.
type conn struct {
	net.Conn
	made  time.Time
	brief bool // it comes from DialBrief
}

// New returns a Dialer that connects with base.
func New(base net.Dialer, log *zap.Logger) *Dialer { return newDialer(kernel{base}, log) }

func newDialer(s sockets, log *zap.Logger) *Dialer {
	d := &Dialer{sockets: s, log: log, paths: map[string]*path{}}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	return d
}

// Close ends the measurements. The connections stay open. It does nothing for a nil Dialer.
func (d *Dialer) Close() {
	if d == nil {
		return
	}
	d.mu.Lock()
	d.cancel()
	d.mu.Unlock()
	d.wg.Wait()
}

// Dial connects to addr, which is a server port or an HTTP proxy. datacenter is "" if unknown. The Dialer closes the connection if
// its packets later turn out to be too large for the path.
func (d *Dialer) Dial(ctx context.Context, datacenter, addr string) (net.Conn, error) {
	return d.dial(ctx, datacenter, addr, false)
}

// DialBrief is like Dial, but for a short exchange at a port other than the server port. Closing such a connection is normal, so
// the path MTU is measured if the connection stays open instead. The probes go to the host's server port, or to addr if that port
// is unknown.
func (d *Dialer) DialBrief(ctx context.Context, addr string) (net.Conn, error) {
	return d.dial(ctx, "", addr, true)
}

func (d *Dialer) dial(ctx context.Context, datacenter, addr string, brief bool) (net.Conn, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	for {
		size := d.size(host)
		c, err := d.sockets.dial(ctx, addr, size)
		if err != nil || d.track(conn{c, time.Now(), brief}, size, host, datacenter, addr) {
			return c, err
		}
		_ = c.Close() // it has not been used
	}
}

func (d *Dialer) size(host string) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	if p := d.paths[host]; p != nil {
		return p.size
	}
	return 0
}

// track adds a new connection to its path. It returns false if the path's packet size limit has changed during the dial.
func (d *Dialer) track(c conn, size int, host, datacenter, addr string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	p := d.paths[host]
	switch {
	case !supported || d.ctx.Err() != nil || (p == nil && len(d.paths) >= maxPaths):
		return true
	case p == nil:
		p = &path{host: host, suspect: make(chan struct{}, 1)}
		d.paths[host] = p
		d.wg.Go(func() { d.watch(p) })
	case p.size != size:
		return false
	}
	d.examine(p)
	p.conns, p.used = append(p.conns, c), c.made
	if !c.brief || !p.lasting {
		p.addr, p.lasting, p.datacenter = addr, !c.brief, cmp.Or(datacenter, p.datacenter)
	}
	return true
}

func (p *path) doubt() {
	notify.Signal(p.suspect)
}

// examine drops the closed connections of p, and requests a measurement if a connection may have stalled. The caller holds d.mu.
func (d *Dialer) examine(p *path) {
	p.conns = slices.DeleteFunc(p.conns, func(c conn) bool {
		open, repeating := d.sockets.examine(c.Conn)
		closedEarly := !open && !c.brief
		overdue := open && c.brief && time.Since(c.made) >= pause/2
		if repeating || closedEarly || overdue {
			p.doubt()
		}
		p.used = time.Now()
		return !open
	})
}

// watch measures the MTU of p on request, at most once per pause. It returns when p expires or the Dialer is closed.
func (d *Dialer) watch(p *path) {
	var measured time.Time
	for d.ctx.Err() == nil {
		suspect := p.suspect
		if time.Since(measured) < pause {
			suspect = nil
		}
		select {
		case <-d.ctx.Done():
		case <-suspect:
			d.measure(p)
			measured = time.Now()
		case <-time.After(pause):
			if !d.keep(p, measured) {
				return
			}
		}
	}
}

// keep examines the connections of p, and reports whether p is still in use. It removes an unused p from the Dialer.
func (d *Dialer) keep(p *path, measured time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.examine(p)
	if time.Since(p.used) > memory {
		delete(d.paths, p.host)
		return false
	}
	if p.size != 0 && time.Since(measured) >= recheck {
		p.doubt()
	}
	return true
}

func (d *Dialer) measure(p *path) {
	d.mu.Lock()
	addr, known := p.addr, p.size
	d.mu.Unlock()
	size := prober(func(size int) outcome { return d.probe(d.ctx, addr, size) }).measure(known)
	if size == known {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	reported := d.problems()
	p.size = size
	if size == 0 {
		d.log.Info("the path to another agent carries full packets again", zap.String("address", addr))
		return
	}
	if problem := p.problem(); !slices.Contains(reported, problem) { // warn only once for all servers of a datacenter
		d.log.Warn(problem.Text, zap.String("address", addr))
	}
	for _, c := range p.conns {
		_ = c.Close() // its owner dials again
	}
	p.conns = nil
}

// Problems returns a problem for each datacenter or host whose path has a packet size limit. It returns nil for a nil Dialer.
func (d *Dialer) Problems() []condition.FederationProblem {
	if d == nil {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.problems()
}

func (d *Dialer) problems() (all []condition.FederationProblem) {
	for _, p := range d.paths {
		if p.size != 0 && !slices.Contains(all, p.problem()) {
			all = append(all, p.problem())
		}
	}
	return all
}

func (p *path) problem() condition.FederationProblem {
	return condition.FederationProblem{Code: condition.LargePacketsDropped.Code, Datacenter: p.datacenter, Text: fmt.Sprintf(
		"the path to %s silently drops packets of more than %d bytes, so this agent uses smaller ones", cmp.Or(p.datacenter, p.host), p.size),
	}.Advising(`: let ICMP "packet too big" pass the firewalls, or set the MTU of the route to %d at both ends`, p.size)
}
