// Package watches runs the watches of an agent's configuration.
package watches

import (
	"bytes"
	"context"
	"reflect"
	"sync"
	"time"

	"github.com/hashicorp/consul/api"
	"go.uber.org/zap"

	"consul.internal/acl/watchrights"
	"consul.internal/internal/client/watch"
	"consul.internal/internal/redact"
)

// maxHandlerOutput is how much of a handler's output is logged.
const maxHandlerOutput = 4 << 10

// Watch pairs a query with a handler (a command or a URL) that is invoked whenever the query's
// result changes.
type Watch struct {
	Query watch.Query
	Args  []string // handler command and its arguments
	URL   *watch.URL
}

type Deps struct {
	Client *api.Client
	Token  func() string // returns the token that Client uses for watches without one
	Log    *zap.Logger
}

// Runner runs watches and their handlers.
type Runner struct {
	deps  Deps
	token defaultToken

	life   context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu      sync.Mutex
	running []*activeWatch
}

// New returns a Runner without watches. Its requests carry the values of ctx.
func New(ctx context.Context, deps Deps) *Runner {
	w := &Runner{deps: deps}
	w.life, w.cancel = context.WithCancel(ctx)
	w.TokenChanged()
	return w
}

// Close stops all watches and waits for their handlers.
func (w *Runner) Close() error {
	w.cancel()
	w.wg.Wait()
	return nil
}

// TokenChanged restarts the watches' queries if the token from Deps.Token has changed.
func (w *Runner) TokenChanged() { w.token.update(w.deps.Token) }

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

// activeWatch is one active watch.
type activeWatch struct {
	watch  Watch
	cancel context.CancelFunc
}

// Set starts and stops watches to match wanted. Unchanged watches keep running, so that a reload
// does not trigger their handlers.
func (w *Runner) Set(wanted []Watch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	old := w.running
	w.running = nil
	for _, want := range wanted {
		var r *activeWatch
		for i, o := range old {
			if o != nil && reflect.DeepEqual(o.watch, want) {
				r, old[i] = o, nil
				break
			}
		}
		if r == nil {
			ctx, cancel := context.WithCancel(w.life)
			r = &activeWatch{want, cancel}
			w.wg.Go(func() { w.run(ctx, want) })
		}
		w.running = append(w.running, r)
	}
	for _, o := range old {
		if o != nil {
			o.cancel()
		}
	}
}

func (w *Runner) run(ctx context.Context, one Watch) {
	log := w.deps.Log.With(zap.String("type", one.Query.Type))
	_ = watch.Run(ctx, w.deps.Client, one.Query, watch.Calls{
		CheckRights: watchrights.Check,
		Token:       w.token.current,
		Changed: func(ctx context.Context, index uint64, value any) error {
			if watch.NoEvents(value) {
				return nil
			}
			out := &outputHead{room: maxHandlerOutput}
			var err error
			var output string
			if one.URL != nil {
				to := *one.URL
				to.Out = out
				err = to.Run(ctx, index, value)
				output = redact.WebhookIn(to.Path, out.String()) // error pages quote the request
			} else {
				err = (&watch.Program{Args: one.Args, Out: out, Err: out}).Run(ctx, index, value)
				output = out.String()
			}
			switch {
			case ctx.Err() != nil: // stopped
			case err != nil:
				log.Error("Failed to run watch handler; it runs again at the next change",
					zap.Error(err), zap.String("output", output))
			default:
				log.Debug("Watch handler output", zap.String("output", output))
			}
			return nil
		},
		Failed: func(err error, again time.Duration) error {
			log.Warn("could not read the data of a watch; retrying", zap.Error(err), zap.Duration("retry", again))
			return nil
		},
	}) // Run returns only when ctx is done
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
