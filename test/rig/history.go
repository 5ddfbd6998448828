//go:build linux

package rig

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
)

// Kind is the type of an operation on a register.
type Kind uint8

const (
	Read  Kind = iota // reads the value; "" means that the key is missing
	Write             // sets the value; "" deletes the key
	Swap              // sets the value if the current one equals Op.Expect
)

// Outcome says whether an operation took effect, as far as its caller can tell.
type Outcome uint8

const (
	Unknown Outcome = iota // may have taken effect or may yet, as after a timeout or a lost reply
	OK                     // completed; for a Swap, Op.Swapped holds the result
	Fail                   // did not take effect and never will
)

func (o Outcome) String() string { return [...]string{"unknown", "ok", "fail"}[o] }

// Op is one operation as its caller saw it.
type Op struct {
	Client     int
	Kind       Kind
	Key        string
	Value      string // value written or read
	Expect     string // value that a Swap compares against
	Swapped    bool   // result of a Swap whose Outcome is OK
	Outcome    Outcome
	Start, End time.Duration // since the history began
}

func (o Op) String() string {
	what := fmt.Sprintf("read %q", o.Value)
	switch o.Kind {
	case Write:
		what = fmt.Sprintf("write %q", o.Value)
	case Swap:
		what = fmt.Sprintf("swap %q for %q: %v", o.Expect, o.Value, o.Swapped)
	}
	return fmt.Sprintf("%v..%v client %d %s: %s %v", o.Start, o.End, o.Client, o.Key, what, o.Outcome)
}

// History collects operations from many goroutines.
type History struct {
	began time.Time

	mu  sync.Mutex
	ops []*Op
}

// NewHistory returns a history that begins now.
func NewHistory() *History { return &History{began: time.Now()} }

// Now returns the time elapsed since the history began.
func (h *History) Now() time.Duration { return time.Since(h.began) }

// Call is an operation in progress. Its outcome is Unknown until one of its methods is called.
type Call struct {
	h  *History
	op *Op
}

// Begin records the start of op. The caller sets Client, Kind and Key, plus Value and Expect
// where they apply. Call Begin before sending the request.
func (h *History) Begin(op Op) Call {
	op.Start, op.Outcome = h.Now(), Unknown
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops = append(h.ops, &op)
	return Call{h, &op}
}

// Wrote completes a Write with the given outcome.
func (c Call) Wrote(o Outcome) { c.end(o, func(*Op) {}) }

// Read completes a successful Read that returned value.
func (c Call) Read(value string) { c.end(OK, func(op *Op) { op.Value = value }) }

// Failed completes an operation of any kind that produced no result.
func (c Call) Failed(o Outcome) { c.end(o, func(*Op) {}) }

// Swapped completes a Swap, recording whether the value was replaced.
func (c Call) Swapped(did bool) { c.end(OK, func(op *Op) { op.Swapped = did }) }

func (c Call) end(o Outcome, set func(*Op)) {
	c.h.mu.Lock()
	defer c.h.mu.Unlock()
	c.op.Outcome, c.op.End = o, c.h.Now()
	set(c.op)
}

// Ops returns a copy of the operations recorded so far.
func (h *History) Ops() []Op {
	h.mu.Lock()
	defer h.mu.Unlock()
	ops := make([]Op, len(h.ops))
	for i, op := range h.ops {
		ops[i] = *op
	}
	return ops
}

// Latencies returns the durations of the successful operations of one kind.
func (h *History) Latencies(kind Kind) []time.Duration {
	var d []time.Duration
	for _, op := range h.Ops() {
		if op.Kind == kind && op.Outcome == OK {
			d = append(d, op.End-op.Start)
		}
	}
	return d
}

// Errors returned by CheckLinearizable.
var (
	// ErrNotLinearizable means that no ordering of the operations explains the results.
	ErrNotLinearizable = errors.New("not linearizable")
	// ErrUndecided means that the check timed out.
	ErrUndecided = errors.New("not decided in time")
)

// maxShown is how many operations an error lists for a key that is not linearizable.
const maxShown = 40

// CheckLinearizable checks whether the results can be explained by each operation taking effect
// atomically at some point between its start and end. Each key is a separate register that is
// initially absent. The time limit applies to each key.
func CheckLinearizable(ops []Op, limit time.Duration) error {
	keys := map[string][]porcupine.Operation{}
	for _, op := range ops {
		// A read without a result constrains nothing, and failed operations never
		// happened.
		if op.Outcome == Fail || (op.Outcome == Unknown && op.Kind == Read) {
			continue
		}
		end := int64(op.End)
		if op.Outcome == Unknown {
			end = math.MaxInt64
		}
		keys[op.Key] = append(keys[op.Key], porcupine.Operation{
			ClientId: op.Client, Input: op, Output: op, Call: int64(op.Start), Return: end,
		})
	}
	model := register()
	var errs []error
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		switch porcupine.CheckOperationsTimeout(model, keys[key], limit) {
		case porcupine.Illegal:
			errs = append(errs, fmt.Errorf("key %s: %w:\n%s", key, ErrNotLinearizable, show(keys[key])))
		case porcupine.Unknown:
			errs = append(errs, fmt.Errorf("key %s, %d operations: %w", key, len(keys[key]), ErrUndecided))
		}
	}
	return errors.Join(errs...)
}

func show(ops []porcupine.Operation) string {
	var b strings.Builder
	for _, op := range ops[:min(len(ops), maxShown)] {
		fmt.Fprintf(&b, "  %v\n", op.Input)
	}
	if more := len(ops) - maxShown; more > 0 {
		fmt.Fprintf(&b, "  and %d more\n", more)
	}
	return b.String()
}

// register returns the model of a single, initially absent value.
func register() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return "" },
		Step: func(state, input, _ any) (bool, any) {
			value, op := state.(string), input.(Op)
			switch op.Kind {
			case Read:
				return op.Value == value, value
			case Write:
				return true, op.Value
			}
			fits := value == op.Expect
			if op.Outcome == OK && op.Swapped != fits {
				return false, value
			}
			if fits {
				return true, op.Value
			}
			return true, value
		},
	}
}
