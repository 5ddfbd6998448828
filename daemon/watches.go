package daemon

import (
	"bytes"
	"context"
	"reflect"
	"sync"
	"time"

	"consul.internal/configs"
	"consul.internal/internal/client/remoteexec"
	"consul.internal/internal/client/watch"
	"consul.internal/rpc"
	"github.com/hashicorp/consul/api"
	"go.uber.org/zap"
)

// maxHandlerOutput is how much of a handler's output is logged.
const maxHandlerOutput = 4 << 10

// watches runs the configured watch handlers and, if remote execution is enabled, "consul exec" jobs.
type watches struct {
	client *api.Client
	reload func(*configs.Settings) error
	log    *zap.Logger

	life   context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu      sync.Mutex // guards the fields below; running watches only read client and log
	running []*running

	token defaultToken
}

// defaultToken tells watches when the agent's default token changes.
type defaultToken struct {
	mu     sync.Mutex
	secret string
	life   context.Context
	end    context.CancelFunc
}

// current returns a context that is canceled when the token next changes.
func (t *defaultToken) current() context.Context {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.life
}

// update reads the token, and starts a new context if it has changed.
func (t *defaultToken) update(read func() string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	secret := read()
	if t.life != nil {
		if secret == t.secret {
			return
		}
		t.end()
	}
	t.secret = secret
	t.life, t.end = context.WithCancel(context.Background())
}

// running is one active watch.
type running struct {
	watch  configs.Watch
	cancel context.CancelFunc
}

// open starts the watches.
func (w *watches) open(ctx context.Context, d *Daemon) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	var err error
	if w.client, w.reload, err = newLocalAPI(d.settings, d.httpDeps(), d.tokens.Default); err != nil {
		return err
	}
	w.log = d.log.Named("watch")
	w.token.update(d.tokens.Default)
	if d.settings.ACL.Enabled {
		ctx = rpc.WithOrigin(ctx, rpc.Origin{Node: d.settings.Node.Name, Request: "watch"})
	}
	w.life, w.cancel = context.WithCancel(ctx)
	d.onClose("watches", func() error {
		w.cancel()
		w.wg.Wait()
		return nil
	})
	w.set(d.settings.Definitions.Watches)
	if d.settings.RemoteExec {
		client, _, err := newLocalAPI(d.settings, d.httpDeps(), d.tokens.Agent) // jobs run with the agent's token
		if err != nil {
			return err
		}
		a := &remoteexec.Agent{Node: d.settings.Node.Name, Client: client, Log: d.log.Named("exec")}
		w.wg.Go(func() { a.Run(w.life) })
	}
	return nil
}

// Reload applies the watches of a new configuration.
func (w *watches) Reload(s *configs.Settings) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.reload == nil {
		return nil // not open yet
	}
	w.set(s.Definitions.Watches)
	return w.reload(s)
}

// set starts and stops watches to match wanted. Unchanged watches keep running, so that a reload
// does not trigger their handlers. w.mu must be held.
func (w *watches) set(wanted []configs.Watch) {
	old := w.running
	w.running = nil
	for _, want := range wanted {
		var r *running
		for i, o := range old {
			if o != nil && reflect.DeepEqual(o.watch, want) {
				r, old[i] = o, nil
				break
			}
		}
		if r == nil {
			ctx, cancel := context.WithCancel(w.life)
			r = &running{want, cancel}
			w.wg.Go(func() { w.follow(ctx, want) })
		}
		w.running = append(w.running, r)
	}
	for _, o := range old {
		if o != nil {
			o.cancel()
		}
	}
}

func (w *watches) follow(ctx context.Context, one configs.Watch) {
	log := w.log.With(zap.String("type", one.Query.Type))
	_ = watch.Follow(ctx, w.client, one.Query, watch.Calls{
		CheckRights: true,
		Token:       w.token.current,
		Changed: func(ctx context.Context, index uint64, value any) error {
			if watch.NoEvents(value) {
				return nil
			}
			out := &outputHead{room: maxHandlerOutput}
			var err error
			if one.URL != nil {
				to := *one.URL
				to.Out = out
				err = to.Run(ctx, index, value)
			} else {
				err = (&watch.Program{Args: one.Args, Out: out, Err: out}).Run(ctx, index, value)
			}
			switch {
			case ctx.Err() != nil: // stopped
			case err != nil:
				log.Error("Failed to run watch handler; it runs again at the next change",
					zap.Error(err), zap.String("output", out.String()))
			default:
				log.Debug("Watch handler output", zap.String("output", out.String()))
			}
			return nil
		},
		Failed: func(err error, again time.Duration) error {
			log.Warn("could not read the data of a watch; retrying", zap.Error(err), zap.Duration("retry", again))
			return nil
		},
	}) // Follow returns only when ctx is done
}

// outputHead keeps the first bytes that are written to it.
type outputHead struct {
	mu   sync.Mutex
	b    bytes.Buffer
	room int
}

func (h *outputHead) Write(p []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := min(len(p), h.room)
	h.b.Write(p[:n])
	h.room -= n
	return len(p), nil
}

func (h *outputHead) String() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.b.String()
}
