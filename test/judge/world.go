package judge

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/test/judge/model"
	"consul.internal/test/memnet"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

const (
	serverPort = 8300
	lanPort    = 8301
	wanPort    = 8302
	lanDelay   = 200 * time.Microsecond
)

// world is some datacenters in an in-memory network. Only the goroutine that follows the plan changes it.
type world struct {
	t         *testing.T
	opts      Options
	layout    *Layout
	dir       string
	began     time.Time
	ended     time.Duration
	random    *rand.Rand // each step has its own
	net       *memnet.Net
	log       *zap.Logger
	machines  []*machine // those of the layout, with the spare ones; see active
	beside    []*machine // see asides.go
	paths     [model.Datacenters][model.Datacenters]memnet.Rule
	upstreams []*nameServer // the recursor comes first
	backups   [model.Datacenters][]byte
	images    []image
	enrolment enrolment

	tokens, addresses int // numbers of those issued
	asides            int
	imagesTaken       int
	primary           model.Datacenter // as of the last round, or of a later promotion
	promoted          bool             // the round has promoted primary, and must end with it

	rounds     int
	roundBegan time.Duration
	focus      model.Datacenter
	weakened   [model.Datacenters]bool // a server has lost its data in this round
	removed    [model.Datacenters]int  // how many servers were told to leave in this round
	moved      [model.Datacenters]bool // a machine has got another address in this round
	departed   [model.Datacenters]bool // an agent has left in this round
	commands   sync.WaitGroup          // those that run in the background

	paused   atomic.Bool   // the workload changes nothing
	wide     atomic.Bool   // policies and drains may affect all services, so only steered names are asked for
	newNames atomic.Int64  // number of the newest service of newService
	losses   atomic.Int64  // how often an agent has declared a datacenter lost
	powerAt  atomic.Int64  // the end of the last time in which all machines were off
	timeOff  time.Duration // the sum of those times
	watchers sync.WaitGroup
	unwatch  context.CancelFunc

	stillness stillness

	counting sync.Mutex
	counts   Counts

	mu         sync.Mutex // guards the fields below and the state of the machines
	cuts       map[cut]int
	copies     [model.Datacenters]bool // the datacenter has the tokens
	equipped   [model.Datacenters]bool // its files have a replication token
	zoneless   [model.Datacenters]bool // that token lacks dns_zone
	forgotten  [model.Datacenters]bool
	mayReturn  [model.Datacenters]bool
	rebuilding [model.Datacenters]bool
	empty      [model.Datacenters]bool // it has lost the definitions of its names
	rotations  int                     // of the gossip key
	truth      [model.Datacenters]committed
	due        [model.Datacenters]uint64 // the indexes that were committed a sceneInterval ago
	policies   map[string]*model.Policy  // all that were written, by their number
	ledger     ledger
	serials    serials
	sourced    uint32 // the serial of copiedZone at its source
	record     model.Record
	repeated   map[repetition]bool
	events     []model.Event
	failures   []Failure

	registrations registrations
	rareSnapshots bool // servers start without frequentSnapshots
}

// machine is a host with an agent.
type machine struct {
	model.Agent
	index int
	nic   atomic.Pointer[netip.Addr]
	slept atomic.Int64 // the time that only its clock has counted
	busy  bool         // a fault is using the machine
	spare atomic.Bool  // see model.Machine
	// forked is set while a server may hold a second history, which is not the truth.
	forked atomic.Bool
	// clockError is the time by which its wall clock is fast; see clocks.go.
	clockError atomic.Int64
	// restore is the archive that the next start uses; optional.
	restore string
	closing sync.WaitGroup
	// runsAs is the other agent that the machine runs for some time; see conversions.go. world.mu guards it.
	runsAs *machine

	args          []string // at the last start
	awaitsRestart bool     // a reload may have left a change for the next one
	repointed     string   // the address that its retry_join has instead of those of its servers; optional
	outdatedToken string   // the DNS token in its files, if a command has replaced that; optional

	movedIn, renamedIn int // the last rounds in which it got another address and another name

	home           string                // the name of its directories
	enrolled       *identity.EnrolResult // the result of "consul init" or "consul enroll"
	dnsSecret      string                // of an enrolled machine, as its agent last had it
	replacedSecret string                // the last such secret that a new root has replaced
	revoked        bool                  // the operator has begun to revoke this server
	unlisted       bool                  // its token does not allow its services yet
	astray         bool                  // see noteAstray
	stranded       bool                  // see noteStranded
	node           string                // the present node name
	formerNodes    []string              // earlier ones, which the gossip pools may still have
	ip             string                // the address in the network, which follows nic
	beside         []string              // the addresses of the extra machines that share its cuts
	host           *memnet.Host
	agent          *Agent // nil while the agent is down
	frozen, asleep bool
	departing      bool   // the agent is leaving, or has lost its address
	token          string // for DNS; empty on a new server that has none yet
	starts, resets int
	freezes        int
	announced      time.Duration // when the agent announced the restart that it is in, or 0
	leads          bool          // in the last scene
	joins          []string      // the addresses in its retry_join
	disks          int           // number of lost disks; each has taken the node ID with it
	pooled         int           // that number when the WAN pool was last seen to have the server
	unannounced    bool          // its gossip port was blocked when the server moved, or when the client agent returned from a leave
	programDown    bool          // nothing reports to the TTL check
}

func newWorld(t *testing.T, opts Options, dir string) *world {
	seed, layout := opts.Plan.Seed, &opts.Plan.Layout
	w := &world{
		t: t, opts: opts, layout: layout, dir: dir, began: time.Now(), random: rand.New(rand.NewPCG(seed, 0)), net: memnet.New(seed),
		cuts: map[cut]int{}, policies: map[string]*model.Policy{}, serials: newSerials(),
		counts: Counts{Steps: map[string]int{}}, stillness: stillness{breaches: map[Promise]breach{}},
		record: model.Record{Hub: layout.Hub, Reports: map[netip.Addr][]time.Duration{}},
	}
	w.net.SetTrace(opts.Trace)
	w.log = w.newLogger()
	for dc := range layout.datacenters() {
		w.copies[dc], w.equipped[dc] = dc == dc1 || layout.Replicates, dc != dc1 || layout.Enrolled
		w.record.Linked[dc], w.zoneless[dc] = slices.Contains(layout.Linked, dc), slices.Contains(layout.Zoneless, dc)
		w.record.Listed[dc] = w.listedRemotely(dc)
		servers := layout.Servers[dc]
		for i := range servers {
			w.add(model.Agent{Name: fmt.Sprintf("%s-s%d", dc, i+1), DC: dc, Server: true})
		}
		clients := min(servers, 2)
		for i := range clients {
			// Servers know the shared token as their own. A client of the last datacenter always has one that they must ask about.
			own := i == clients-1 && (servers > 1 || dc == layout.datacenters()-1) && !layout.Enrolled
			w.add(model.Agent{Name: fmt.Sprintf("%s-c%d", dc, i+1), DC: dc, OwnToken: own})
		}
	}
	for dc := range layout.datacenters() {
		if layout.Enrolled {
			w.add(model.Agent{Name: fmt.Sprintf("%s-s%d", dc, layout.Servers[dc]+1), DC: dc, Server: true}).spare.Store(true)
		}
	}
	w.connect()
	return w
}

func (w *world) newLogger() *zap.Logger {
	enc := zap.NewDevelopmentEncoderConfig()
	enc.EncodeTime = func(at time.Time, out zapcore.PrimitiveArrayEncoder) { out.AppendString(model.Clock(at.Sub(w.began))) }
	out, level := w.opts.Log, zap.InfoLevel
	if out == nil {
		out, level = io.Discard, zap.WarnLevel // agentLog reads the warnings
	} else if w.opts.Debug {
		level = zap.DebugLevel
	}
	return zap.New(zapcore.NewCore(zapcore.NewConsoleEncoder(enc), zapcore.Lock(zapcore.AddSync(out)), level), zap.Hooks(w.countRare))
}

func (w *world) add(a model.Agent) *machine {
	m := &machine{Agent: a, index: len(w.machines), node: a.Name, home: a.Name, token: sharedToken}
	m.Region, m.Zone = region(a.DC), [...]string{"a", "b"}[(uint64(m.index)+w.opts.Plan.Seed)%2]
	m.Presence, m.Checked = address(a.DC, presenceBlock, m.index+1), address(a.DC, jobBlock, m.index+1)
	w.newAddress(m)
	m.ip = m.nic.Load().String()
	m.host = w.net.Host(m.ip)
	w.machines = append(w.machines, m)
	w.record.Agents = append(w.record.Agents, m.Agent)
	return m
}

// connect puts the datacenters on a line. Their distances differ enough for "nearest" to have one meaning.
func (w *world) connect() {
	places := []int{0, 18, 50}
	if len(w.layout.Servers) > len(places) {
		places = []int{0, 9, 36, 54}
	}
	w.random.Shuffle(len(places), func(i, j int) { places[i], places[j] = places[j], places[i] })
	for a := range places {
		for b := range places {
			w.paths[a][b].Delay = max(milliseconds(places[a]-places[b]).Abs(), lanDelay)
		}
	}
	w.repeated = map[repetition]bool{}
	w.shapeUplink()
	w.net.SetDefault(memnet.Rule{Delay: lanDelay})
	for _, m := range w.machines {
		w.plugIn(m)
	}
}

func (w *world) now() time.Duration { return time.Since(w.began) }

// note adds a line to the timeline.
func (w *world) note(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	w.log.Named("judge").Info(text)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events = append(w.events, model.Event{At: w.now(), Text: text})
}

// active returns the machines without the spare ones.
func (w *world) active() []*machine { return w.where(func(*machine) bool { return true }) }

// where returns the active machines with a property.
func (w *world) where(is func(*machine) bool) []*machine {
	return slices.DeleteFunc(slices.Clone(w.machines), func(m *machine) bool { return m.spare.Load() || !is(m) })
}

func (w *world) all(dc model.Datacenter) []*machine {
	return w.where(func(m *machine) bool { return m.DC == dc })
}

func (w *world) servers(dc model.Datacenter) []*machine {
	return w.where(func(m *machine) bool { return m.DC == dc && m.Server })
}

func (w *world) clients(dc model.Datacenter) []*machine {
	return w.where(func(m *machine) bool { return m.DC == dc && !m.Server })
}

func (w *world) close() {
	w.ended = w.now() - w.timeOff
	w.stopExtras()
	for _, m := range w.machines {
		if m.agent != nil {
			w.kill(m, false)
		}
	}
	for _, m := range w.machines {
		m.closing.Wait()
	}
	if w.unwatch != nil {
		w.unwatch()
	}
	w.watchers.Wait()
	time.Sleep(time.Minute) // until the timers end that libraries leave behind
	w.net.Close()
	time.Sleep(time.Minute)
}
