package containers

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/agent"
	"consul.internal/internal/reconcile"
	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
)

type list = reconcile.List[string, *agent.ContainerInstance]

// Source keeps the services of this agent equal to the running containers.
type Source struct {
	cfg    Config
	engine engine
	log    *zap.Logger
	loop   *reconcile.Loop[string, *agent.ContainerInstance]
	retry  *time.Timer // triggers a comparison when a container must be inspected again early
	stop   context.CancelFunc
	wg     sync.WaitGroup

	mu    sync.Mutex
	known map[string]*known // the containers of the last list, and those that events have reported on since, by ID
}

// known is what was last read about a listed container. Podman needs milliseconds for each, so it is reused until an event
// names the container.
type known struct {
	listed
	running  *running // nil if it does not run, or was never read
	err      error    // of the last attempt to read it
	failures int
	expires  time.Time // when it must be read again
	settles  time.Time // a reply before this time may not have its latest health
	stopped  time.Time // when it was last told to stop, by the engine's clock
	stopping time.Time // until when that counts
	report   report
}

// running is what the source keeps of a running container. It has none of its environment.
type running struct {
	id, name    string
	started     time.Time
	stopSignal  string
	stopTimeout time.Duration
	instances   []*agent.ContainerInstance
	problem     error
}

// New returns a Source that does nothing before Open.
func New(cfg Config, deps Deps) *Source {
	s := &Source{cfg: cfg, engine: newEngine(cfg.Socket, deps), log: deps.Logger, stop: func() {}, known: map[string]*known{}}
	s.loop = reconcile.New(
		reconcile.Config{Source: "the container engine at " + cfg.Socket, Every: compareEvery, Gap: compareGap, Timeout: compareTimeout},
		reconcile.Deps[string, *agent.ContainerInstance]{
			List: s.list, Reported: s.reported, Target: deps.Target, Logger: deps.Logger,
			Equal:  func(a, b *agent.ContainerInstance) bool { return reflect.DeepEqual(a, b) },
			Object: func(_ string, in *agent.ContainerInstance) string { return object(in.ContainerName) },
		})
	s.retry = time.AfterFunc(compareEvery, s.loop.Trigger)
	s.retry.Stop()
	return s
}

func object(name string) string { return "container " + name }

// Open starts to follow the engine, and does not wait for it.
func (s *Source) Open(ctx context.Context) error {
	ctx, s.stop = context.WithCancel(context.WithoutCancel(ctx))
	s.wg.Go(func() { s.watch(ctx) })
	return s.loop.Open(ctx)
}

// Close stops following the engine. The services stay registered.
func (s *Source) Close() error {
	s.stop()
	s.wg.Wait()
	defer s.retry.Stop()
	return s.loop.Close()
}

// Status returns the outcome of the comparisons so far.
func (s *Source) Status() reconcile.Status { return s.loop.Status() }

// list returns the instances of all running containers.
func (s *Source) list(ctx context.Context) (list, error) {
	all, err := s.engine.list(ctx)
	if err != nil {
		return list{}, err
	}
	due := s.track(all)
	var wg sync.WaitGroup
	for range min(inspectors, len(due)) {
		wg.Go(func() {
			for k := range due {
				s.inspect(ctx, k)
			}
		})
	}
	wg.Wait()
	return s.wanted(), nil
}

// track makes all the known containers, and returns those that must be inspected. New ones come first.
func (s *Source) track(all []listed) <-chan *known {
	s.mu.Lock()
	defer s.mu.Unlock()
	next, due := make(map[string]*known, len(all)), make(chan *known, len(all))
	defer close(due)
	var old []*known
	for _, l := range all {
		k := s.known[l.ID]
		switch {
		case next[l.ID] != nil:
			continue
		case k == nil:
			k = &known{listed: l}
			due <- k
		case !time.Now().Before(k.expires):
			old = append(old, k)
		}
		k.Names = l.Names // an event has none
		next[l.ID] = k
	}
	for _, k := range old {
		due <- k
	}
	s.known = next
	return due
}

// inspect reads a container. After a failure, what was known before stays.
func (s *Source) inspect(ctx context.Context, k *known) {
	s.mu.Lock()
	k.expires = time.Now().Add(compareEvery) // before the request, so that an event during it is not lost
	if time.Now().Before(k.settles) {
		k.expires = k.settles
	}
	events := k.report.events
	s.mu.Unlock()
	c, err := s.engine.inspect(ctx, k.ID)
	var r *running
	if c != nil && c.State.Running && !c.State.Paused && !c.State.Restarting {
		r = &running{id: c.ID, name: c.name(), started: c.State.StartedAt, stopSignal: c.stopSignal(), stopTimeout: c.stopTimeout()}
		r.instances, r.problem = instances(&s.cfg, c)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		k.running, k.err, k.failures = r, nil, 0
		if k.report.events == events {
			k.report = report{}
		}
		return
	}
	k.failures++
	k.err = cmp.Or(k.err, fmt.Errorf("it cannot be inspected, so its services stay as they are: %w", err)) // one text, one log line
	k.expires = time.Now().Add(sleep.Doubled(k.failures, time.Second, compareEvery))
}

// out reports whether events have said that the container has ended, is paused, or was told to stop.
func (k *known) out() bool {
	stopping := k.running != nil && !k.stopped.Before(k.running.started) && time.Now().Before(k.stopping)
	return stopping || k.report.ended || k.report.paused
}

// wanted returns the instances of the known containers. Of two containers with one ID, the one that started first has it.
func (s *Source) wanted() list {
	s.mu.Lock()
	defer s.mu.Unlock()
	unread, retry := map[string]bool{}, compareEvery
	out := list{
		Wanted: map[string]*agent.ContainerInstance{}, Problems: map[string]error{},
		Keep: func(_ string, in *agent.ContainerInstance) bool { return unread[in.ContainerID] },
	}
	var serving []*running
	for id, k := range s.known {
		if k.err != nil {
			name := strings.TrimPrefix(append(k.Names, id)[0], "/")
			out.Problems[object(name)], unread[id] = k.err, k.running == nil
		}
		if k.err != nil || k.expires.Equal(k.settles) {
			retry = min(retry, time.Until(k.expires))
		}
		if k.running != nil && !k.out() {
			serving = append(serving, k.running)
		}
	}
	if retry < compareEvery {
		s.retry.Reset(retry)
	}
	slices.SortFunc(serving, func(a, b *running) int { return cmp.Or(a.started.Compare(b.started), strings.Compare(a.id, b.id)) })
	byID := map[string]*agent.ContainerInstance{} // the catalog ignores the case of IDs
	for _, c := range serving {
		problem := c.problem
		for _, in := range c.instances {
			switch first, taken := byID[catalog.Fold(in.Service.ID)]; {
			case taken:
				problem = fmt.Errorf("the container %s already has the service ID %q: set another SERVICE_ID", first.ContainerName, in.Service.ID)
			case len(out.Wanted) == maxInstances:
				problem = fmt.Errorf("older containers already have %d instances, which is the limit", maxInstances)
			default:
				out.Wanted[in.Service.ID], byID[catalog.Fold(in.Service.ID)] = s.known[c.id].report.withHealth(in), in
			}
		}
		if name := object(c.name); problem != nil && out.Problems[name] == nil {
			out.Problems[name] = problem
		}
	}
	return out
}
