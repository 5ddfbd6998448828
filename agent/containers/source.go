package containers

import (
	"cmp"
	"context"
	"errors"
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

// Source keeps this agent's container services in sync with the running containers.
type Source struct {
	cfg    Config
	engine engine
	target reconcile.Target[string, *agent.ContainerInstance]
	log    *zap.Logger
	loop   *reconcile.Loop[string, *agent.ContainerInstance]
	retry  *time.Timer // triggers an early reconciliation to inspect a container again
	stop   context.CancelFunc
	wg     sync.WaitGroup

	mu     sync.Mutex
	known  map[string]*cacheEntry // by ID; containers from the last listing and from later events
	images []*image               // oldest first

	saved   []byte // the content of Config.File; nil before Open
	unsaved bool   // the last write of Config.File failed
}

// cacheEntry is the cached state of a container. An inspection takes milliseconds in Podman, so its result is reused until it expires or
// an event mentions the container.
type cacheEntry struct {
	listEntry
	running  *inspection // nil if the container is not running or was never inspected
	err      error       // non-nil if the last inspection failed
	failures int
	expires  time.Time // when the container must be inspected again
	settles  time.Time // an inspection before this time may miss the latest health status
	image    string    // image ID
	life     life
	signals  map[string]time.Time // when each signal was last sent to the container
	report   report
}

// inspection is the result of inspecting a running container. It omits the container's environment.
type inspection struct {
	id, name    string
	started     time.Time
	owners      []string // IDs of the containers whose network this container shares
	stopTimeout time.Duration
	instances   []*agent.ContainerInstance
	problem     error
	awaitsImage bool // the image lookup failed and will be retried soon
}

// New returns a Source. Call Open to start it.
func New(cfg Config, deps Deps) *Source {
	s := &Source{cfg: cfg, engine: newEngine(cfg.Socket, deps), target: deps.Target, log: deps.Logger}
	s.stop, s.known = func() {}, map[string]*cacheEntry{}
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

// Open starts watching the container engine in the background. It does not wait for the engine to respond.
func (s *Source) Open(ctx context.Context) error {
	ctx, s.stop = context.WithCancel(context.WithoutCancel(ctx))
	s.load()
	s.wg.Go(func() { s.watch(ctx) })
	return s.loop.Open(ctx)
}

// Close stops watching the engine. The services stay registered.
func (s *Source) Close() error {
	s.stop()
	s.wg.Wait()
	defer s.retry.Stop()
	defer s.save()
	return s.loop.Close()
}

// Status returns the status of the reconciliation loop.
func (s *Source) Status() reconcile.Status { return s.loop.Status() }

// list returns the instances of all running containers.
func (s *Source) list(ctx context.Context) (list, error) {
	s.save() // save first too, in case the engine hangs
	defer s.save()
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

// track replaces s.known with the listed containers. It returns a closed channel of the containers that need an inspection, with
// new containers first.
func (s *Source) track(all []listEntry) <-chan *cacheEntry {
	s.mu.Lock()
	defer s.mu.Unlock()
	next, due := make(map[string]*cacheEntry, len(all)), make(chan *cacheEntry, len(all))
	defer close(due)
	var old []*cacheEntry
	for _, l := range all {
		k := s.known[l.ID]
		switch {
		case next[l.ID] != nil:
			continue
		case k == nil:
			k = &cacheEntry{listEntry: l}
			due <- k
		case !time.Now().Before(k.expires):
			old = append(old, k)
		}
		k.Names = l.Names // an entry created by an event has no names yet
		next[l.ID] = k
	}
	for _, k := range old {
		due <- k
	}
	s.known = next
	return due
}

// inspect refreshes k from the engine. On failure it keeps the previous result and schedules a retry.
func (s *Source) inspect(ctx context.Context, k *cacheEntry) {
	s.mu.Lock()
	k.expires = time.Now().Add(compareEvery) // set first, so that an event during the request can expire k again
	if time.Now().Before(k.settles) {
		k.expires = k.settles
	}
	events := k.report.events
	s.mu.Unlock()
	r, err := s.read(ctx, k)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		k.running, k.err = r, nil
		if k.report.events == events {
			k.report = report{}
		}
		if r == nil || !r.awaitsImage {
			k.failures = 0
			return
		}
	} else {
		// Keep the first error, so that repeated failures are logged only once.
		k.err = cmp.Or(k.err, fmt.Errorf("it cannot be inspected, so its services stay as they are: %w", err))
	}
	k.failures++
	if retry := time.Now().Add(sleep.Doubled(k.failures, time.Second, compareEvery)); err != nil || retry.Before(k.expires) {
		k.expires = retry
	}
}

// read inspects a container, its image and the containers whose network it shares, and builds its service instances. It returns nil
// if the container is not running.
func (s *Source) read(ctx context.Context, k *cacheEntry) (*inspection, error) {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	c, err := s.engine.inspect(ctx, k.ID)
	if c == nil {
		return nil, err
	}
	s.mu.Lock()
	k.image = c.Image
	k.noteLife(c)
	s.mu.Unlock()
	if !c.State.Running || c.State.Paused || c.State.Restarting {
		return nil, nil
	}
	if len(c.Config.all()) > 0 {
		if err := s.engine.inspectOwners(ctx, c); err != nil {
			return nil, err
		}
	}
	c.origin = s.originOf(ctx, c)
	r := &inspection{id: k.ID, name: c.name(), started: c.State.StartedAt, stopTimeout: c.stopTimeout()}
	r.awaitsImage = c.origin.err != nil && !errors.Is(c.origin.err, errImageGone)
	for _, owner := range c.owners {
		r.owners = append(r.owners, owner.ID)
	}
	r.instances, r.problem = instances(&s.cfg, c)
	return r, nil
}

// out reports whether the container is out of service: events show that it has exited, is paused or has received its stop signal.
func (k *cacheEntry) out() bool { return !k.life.Stopped.IsZero() || k.report.ended || k.report.paused }

// survivesStop reports whether a container with services is still running long after its stop signal.
func (k *cacheEntry) survivesStop() bool {
	if k.running == nil || len(k.running.instances) == 0 || k.life.Stopped.IsZero() {
		return false
	}
	return time.Since(k.life.Stopped) > k.running.stopTimeout+stopMargin
}

// wanted returns the instances that should be registered. If two containers use the same service ID, the container that started
// first wins.
func (s *Source) wanted() list {
	s.mu.Lock()
	defer s.mu.Unlock()
	unread, retry := map[string]bool{}, compareEvery
	out := list{
		Wanted: map[string]*agent.ContainerInstance{}, Problems: map[string]error{},
		Keep: func(_ string, in *agent.ContainerInstance) bool { return unread[in.ContainerID] },
	}
	var serving []*inspection
	for id, k := range s.known {
		if k.err != nil {
			name := strings.TrimPrefix(append(k.Names, id)[0], "/")
			out.Problems[object(name)], unread[id] = k.err, k.running == nil
		}
		if k.failures > 0 || k.expires.Equal(k.settles) {
			retry = min(retry, time.Until(k.expires))
		}
		if k.running != nil && !k.out() {
			serving = append(serving, k.running)
		}
		if k.err == nil && k.survivesStop() {
			out.Problems[object(k.running.name)] = errors.New(
				"it still runs after its stop signal, and is not registered until its next start: stop or restart it")
		}
	}
	if retry < compareEvery {
		s.retry.Reset(retry)
	}
	slices.SortFunc(serving, func(a, b *inspection) int { return cmp.Or(a.started.Compare(b.started), strings.Compare(a.id, b.id)) })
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
