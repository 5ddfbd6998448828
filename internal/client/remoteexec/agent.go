package remoteexec

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/consul/api"
	"go.uber.org/zap"

	"consul.internal/internal/client/watch"
)

const (
	// flushEvery is how long output is buffered, since the servers replicate every write.
	flushEvery = 500 * time.Millisecond
	// pieceSize is the maximum number of output bytes stored in one key.
	pieceSize = 4 << 10
	// maxOutput is how much of a program's output is kept, to protect the servers.
	maxOutput = 1 << 20
	// maxJobs is how many jobs run at once; further ones are ignored.
	maxJobs = 16
	// failed is the exit code reported for a program that could not be run.
	failed = "255"
	// stillWanted is how often a running job checks that its session still exists. A job without output would otherwise not notice
	// that the session has ended.
	stillWanted = SessionTTL
)

// Agent runs jobs on this machine.
type Agent struct {
	Node   string
	Client *api.Client // client for the local agent, using the token for jobs
	Log    *zap.Logger
}

// Run handles job events until ctx is done, then waits for its jobs to finish. Jobs announced
// before Run was called are ignored.
func (a *Agent) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	places := make(chan struct{}, maxJobs)
	began := false
	_ = watch.Run(ctx, a.Client, watch.Query{Type: "event", Name: EventName}, watch.Calls{
		Changed: func(ctx context.Context, _ uint64, value any) error {
			events, _ := value.([]*api.UserEvent)
			for _, e := range events {
				if !began {
					break
				}
				select {
				case places <- struct{}{}:
				default:
					a.Log.Warn("did not run a job of consul exec, because too many others are running on this agent; "+
						"repeat it later", zap.String("event", e.ID))
					continue
				}
				wg.Go(func() {
					defer func() { <-places }()
					if err := a.take(ctx, e.Payload); err != nil && ctx.Err() == nil {
						a.Log.Warn("could not run a job of consul exec; "+
							"it is not retried, so check this node and repeat the command", zap.String("event", e.ID), zap.Error(err))
					}
				})
			}
			began = true
			return nil
		},
	}) // watch.Run returns only when ctx is done
}

// take acknowledges and runs the job announced by an event payload, and stores its exit code.
func (a *Agent) take(ctx context.Context, payload []byte) error {
	var n notice
	if err := json.Unmarshal(payload, &n); err != nil || !sessionID.MatchString(n.Session) {
		return errors.New("the event for a job of consul exec has no valid session ID")
	}
	n.Prefix = cmp.Or(n.Prefix, DefaultPrefix)
	job, err := a.job(ctx, &n)
	if err != nil {
		return err
	}
	w := &writer{agent: a, session: n.Session, prefix: NodePrefix(n.Prefix, n.Session, a.Node)}
	if err := w.put(ctx, ackName, nil); err != nil {
		return fmt.Errorf("could not acknowledge the job of consul exec (session %s): %w", n.Session, err)
	}
	a.Log.Info("running a job of consul exec", zap.String("session", n.Session),
		zap.String("command", job.Command), zap.Strings("args", job.Args))
	code := a.run(ctx, job, w)
	return w.put(ctx, exitName, []byte(code))
}

// job fetches the job for n. It tries a stale read first, since the job has probably replicated.
func (a *Agent) job(ctx context.Context, n *notice) (*Job, error) {
	var pair *api.KVPair
	for _, stale := range []bool{true, false} {
		var err error
		pair, _, err = a.Client.KV().Get(JobKey(n.Prefix, n.Session), (&api.QueryOptions{AllowStale: stale}).WithContext(ctx))
		if err == nil && pair != nil && pair.Session == n.Session {
			break
		}
		if !stale && err != nil {
			return nil, fmt.Errorf("could not read the job of consul exec (session %s): %w", n.Session, err)
		}
	}
	if pair == nil || pair.Session != n.Session {
		return nil, errors.New("the job of consul exec was deleted before it began: the command has probably ended; raise its -wait")
	}
	var job Job
	if err := json.Unmarshal(pair.Value, &job); err != nil {
		return nil, fmt.Errorf("could not decode the job of consul exec (session %s): %w", n.Session, err)
	}
	return &job, nil
}

// run runs the job's program and returns its exit code. It kills the program if its output
// cannot be stored, since that means "consul exec" has gone away.
func (a *Agent) run(ctx context.Context, job *Job, w *writer) string {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	args := job.Args
	switch {
	case job.Command != "":
		args = watch.Shell(job.Command)
	case len(job.Script) > 0:
		file, err := scriptFile(job.Script)
		if err != nil {
			return a.refuse(ctx, w, err)
		}
		defer func() { _ = os.Remove(file) }() // the system removes temporary files anyway
		args = watch.Shell(file)
	case len(args) == 0:
		return a.refuse(ctx, w, errors.New("the job of consul exec has neither a command nor a script"))
	}
	cmd := watch.Command(ctx, args)
	cmd.Stdout, cmd.Stderr = w, w
	var flusher sync.WaitGroup
	done := make(chan struct{})
	flusher.Go(func() { w.keepFlushing(ctx, cancel, done) })
	err := cmd.Run()
	close(done)
	flusher.Wait()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return strconv.Itoa(exit.ExitCode())
	}
	if err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return a.refuse(ctx, w, err)
	}
	return "0"
}

// refuse reports err as the job's output and returns the failure exit code.
func (a *Agent) refuse(ctx context.Context, w *writer, err error) string {
	_, _ = w.Write([]byte(err.Error() + "\n")) // never fails
	if err := w.flush(ctx); err != nil {
		a.Log.Warn("could not report why a job of consul exec was not run; the command shows no reason for this node",
			zap.String("session", w.session), zap.Error(err))
	}
	return failed
}

func scriptFile(text []byte) (string, error) {
	f, err := os.CreateTemp("", "consul-exec-*") // mode 0600
	if err != nil {
		return "", err
	}
	_, err = f.Write(text)
	err = errors.Join(err, f.Chmod(0o700), f.Close())
	if err != nil {
		return "", errors.Join(err, os.Remove(f.Name()))
	}
	return f.Name(), nil
}

// writer buffers a program's output and stores it in keys held by the job's session.
type writer struct {
	agent           *Agent
	session, prefix string

	mu      sync.Mutex
	waiting bytes.Buffer
	total   int
	pieces  int // used only by the goroutine that flushes
}

// Write never blocks the program and never fails; output beyond maxOutput is dropped.
func (w *writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	room := maxOutput - w.total
	if len(p) > room && room >= 0 {
		w.waiting.Write(p[:room])
		w.waiting.WriteString("\n[the rest of the output is left out]\n")
	} else if room > 0 {
		w.waiting.Write(p)
	}
	w.total += len(p)
	return len(p), nil
}

// keepFlushing periodically flushes the output until the program exits. It stops the program
// if a flush fails or the session is gone.
func (w *writer) keepFlushing(ctx context.Context, stop context.CancelFunc, done <-chan struct{}) {
	tick := time.NewTicker(flushEvery)
	defer tick.Stop()
	looked := time.Now()
	for {
		select {
		case <-done:
			if err := w.flush(ctx); err != nil {
				w.agent.Log.Warn("could not send the last output of a job of consul exec; "+
					"the command shows incomplete output for this node", zap.String("session", w.session), zap.Error(err))
			}
			return
		case <-tick.C:
		}
		err := w.flush(ctx)
		if err == nil && time.Since(looked) > stillWanted {
			looked = time.Now()
			err = w.wanted(ctx)
		}
		if err != nil {
			w.agent.Log.Warn("stopped a job of consul exec, because its output can no longer be sent",
				zap.String("session", w.session), zap.Error(err))
			stop()
			<-done
			return
		}
	}
}

// wanted returns an error if the job's session no longer exists. Failed lookups are ignored.
func (w *writer) wanted(ctx context.Context) error {
	s, _, err := w.agent.Client.Session().Info(w.session, (&api.QueryOptions{}).WithContext(ctx))
	if err == nil && s == nil {
		return errors.New("consul exec no longer waits for the job: its session has ended")
	}
	return nil
}

func (w *writer) flush(ctx context.Context) error {
	for {
		w.mu.Lock()
		piece := bytes.Clone(w.waiting.Next(pieceSize))
		w.mu.Unlock()
		if len(piece) == 0 {
			return nil
		}
		if err := w.put(ctx, outName(w.pieces), piece); err != nil {
			return err
		}
		w.pieces++
	}
}

func (w *writer) put(ctx context.Context, name string, value []byte) error {
	pair := &api.KVPair{Key: w.prefix + name, Value: value, Session: w.session}
	ok, _, err := w.agent.Client.KV().Acquire(pair, (&api.WriteOptions{}).WithContext(ctx))
	if err == nil && !ok {
		err = fmt.Errorf("could not write the job's output to key %q: another session has locked it", pair.Key)
	}
	return err
}
