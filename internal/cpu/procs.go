package cpu

import (
	"context"
	"os"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/sleep"
)

// recount is how often Procs looks for a changed CPU limit.
const recount = 10 * time.Second

// Cores returns the number of cores that the process may use. Size pools by it, because GOMAXPROCS includes the spare Ps.
func Cores() int {
	procs := runtime.GOMAXPROCS(0)
	if procs == 1 {
		return 1
	}
	return min(procs, machineCores())
}

// Procs sets GOMAXPROCS above the number of cores. Go then no longer follows a changed CPU limit, so Procs does that. If the
// operator has set GOMAXPROCS, Procs keeps that value, and allows fewer turns instead. A process has one Procs.
type Procs struct {
	fixed    int // the operator's GOMAXPROCS, or 0
	cores    func() int
	setProcs func(int) int

	turns atomic.Int64
	stop  context.CancelFunc
	wg    sync.WaitGroup
}

// NewProcs returns the Procs of this process. Open starts it.
func NewProcs() *Procs {
	fixed, _ := strconv.Atoi(os.Getenv("GOMAXPROCS")) // Go ignores an invalid value too
	return &Procs{fixed: max(fixed, 0), cores: machineCores, setProcs: runtime.GOMAXPROCS}
}

// Open sets GOMAXPROCS, and keeps it up to date until Close.
func (p *Procs) Open(ctx context.Context) {
	ctx, p.stop = context.WithCancel(ctx)
	p.update()
	p.wg.Go(func() {
		for sleep.For(ctx, recount) {
			p.update()
		}
	})
}

// Close stops following the CPU limit.
func (p *Procs) Close() {
	p.stop()
	p.wg.Wait()
}

// Turns returns how many long computations may run at once. It is valid after Open.
func (p *Procs) Turns() int { return int(p.turns.Load()) }

// update keeps one P free beside the turns and the garbage collector, which takes a quarter of the Ps.
func (p *Procs) update() {
	turns := p.cores()
	if p.fixed > 0 {
		turns = max(1, min(turns, p.fixed*3/4-1))
	} else {
		p.setProcs((4*(turns+1) + 2) / 3) // does nothing if the value is the same
	}
	p.turns.Store(int64(turns))
}
