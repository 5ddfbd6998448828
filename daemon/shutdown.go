package daemon

import (
	"context"
	"sync"
)

// shutdown holds the state that coordinates leaving the cluster and stopping the agent.
type shutdown struct {
	cancel  context.CancelFunc
	wg      sync.WaitGroup
	closers []closer
	done    chan struct{} // closed when the process should exit
	end     sync.Once
	err     error // why done was closed; nil after a leave
	leaving sync.Once
	left    chan struct{} // closed when the first leave has been announced
	closing sync.Once
}

// closer is a named cleanup step. Closers run in reverse order of registration.
type closer struct {
	name  string
	close func() error
}

func (e *shutdown) onClose(name string, fn func() error) {
	e.closers = append(e.closers, closer{name, fn})
}

// finish records err and signals that the process should exit. Only the first call has an effect.
func (e *shutdown) finish(err error) {
	e.end.Do(func() {
		e.err = err
		close(e.done)
	})
}
