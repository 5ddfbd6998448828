// Package await implements -wait, for the commands that take instances out.
package await

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"consul.internal/cmd/consul/command"
	"consul.internal/internal/shell"
	"consul.internal/internal/sleep"
	"consul.internal/model/arrival"
	"consul.internal/model/inquiry"
	"github.com/hashicorp/consul/api"
)

const (
	// pause is the time between two requests. The leader paces the rounds itself.
	pause = 250 * time.Millisecond
	// maxShown limits the agents that the text lists.
	maxShown = 50
)

// ExitCodes is the part of a command's help that explains the result of a wait.
const ExitCodes = `Exit code 0: all agents have confirmed; 1: an error; 2: a live agent has not confirmed,
a service has nowhere to go, a TTL remains, or the change has ended or selects nothing;
4: only failed or vanished agents, earlier releases or silent datacenters remain.
See docs/guides/wait.md.`

var errNegative = errors.New("-timeout is negative: give a duration such as 2m")

// Waiter waits for the arrival of one change.
type Waiter struct {
	Wanted  bool
	c       *command.Command
	timeout time.Duration
	ignore  command.List
}

// New registers -timeout, for a command that always waits.
func New(c *command.Command) *Waiter {
	w := &Waiter{c: c, Wanted: true}
	c.Flags.DurationVar(&w.timeout, "timeout", time.Minute,
		"How long to wait in all. Without this option, the TTL is added. With 0s, the agents are asked once.")
	c.Flags.Var(&w.ignore, "ignore",
		"Do not wait for the client agents and branches that match this `pattern`, such as 'laptop-*'. May be repeated.")
	return w
}

// NewOptional registers -wait and -timeout, for a command that has -dry-run.
func NewOptional(c *command.Command) *Waiter {
	w := New(c)
	c.Flags.BoolVar(&w.Wanted, "wait", false, "Wait until all agents of all datacenters have confirmed the change.")
	c.Requires("timeout", "wait")
	c.Requires("ignore", "wait")
	c.Exclusive("wait", "dry-run")
	return w
}

// Check returns an error if a wait is wanted and could not take place. Call it before the write (G15).
func (w *Waiter) Check(client *api.Client, path, datacenter string) error {
	if !w.Wanted {
		return nil
	}
	if _, err := w.ask(context.Background(), client, path, datacenter); err != nil {
		return command.Failure("Error: nothing was changed, because -wait is not possible: %s", err)
	}
	return nil
}

func (w *Waiter) ask(ctx context.Context, client *api.Client, path, datacenter string) (*arrival.Report, error) {
	if w.timeout < 0 {
		return nil, errNegative
	}
	if err := inquiry.Ignore(w.ignore).Validate(); err != nil {
		return new(arrival.Report), err
	}
	r := new(arrival.Report)
	_, err := client.Raw().Query(path, r, (&api.QueryOptions{Datacenter: datacenter}).WithContext(ctx))
	return r, err
}

// Again returns the command that repeats this wait. It adds the given options -ignore to some words.
func (w *Waiter) Again(words ...string) shell.Command {
	for _, pattern := range w.ignore {
		words = append(words, "-ignore="+pattern)
	}
	return words
}

// Result is the last report of a wait.
type Result struct {
	*arrival.Report
	took time.Duration
}

// Wait polls a route until its report is final, or the time is up. The first report may take longer. It outlasts a restart of the agent.
func (w *Waiter) Wait(client *api.Client, path, datacenter string) (Result, error) {
	if w.timeout < 0 {
		return Result{}, command.Failure("Error: %s", errNegative)
	}
	if err := inquiry.Ignore(w.ignore).Validate(); err != nil {
		return Result{}, command.Failure("Error: %s", err)
	}
	began, id, memory := time.Now(), rand.Text(), new(arrival.Memory)
	poll := func(ctx context.Context) (*arrival.Report, error) {
		parameters := arrival.Terms{Ignore: inquiry.Ignore(w.ignore), Missing: memory.Missing()}.Parameters()
		parameters.Set(arrival.WaitParameter, id)
		r, err := w.ask(command.WithParameters(ctx, parameters), client, path, datacenter)
		if err == nil {
			memory.Note(r)
		}
		return r, err
	}
	limit := newLimit(w.c.Flags, began.Add(w.timeout))
	defer w.showProgress("")
	w.showProgress("asking the agents")
	last, err := poll(context.Background())
	for !last.Final && !isRefusal(err) {
		w.showProgress(progress(last) + countdown(last))
		ctx, cancel := context.WithDeadline(context.Background(), limit.after(last, err))
		if !sleep.For(ctx, pause) {
			cancel()
			break
		}
		if next, failure := poll(ctx); failure == nil || ctx.Err() == nil {
			last, err = next, failure
		}
		cancel()
	}
	if err != nil {
		return Result{}, command.Failure("Error waiting for the agents: %s. The change stays.", err)
	}
	return Result{last, time.Since(began)}, nil
}

func isRefusal(err error) bool {
	status := command.HTTPStatus(err)
	return status/100 == 4 && status != http.StatusTooManyRequests
}

func progress(r *arrival.Report) string {
	if r.Agents == 0 {
		return "no agent could be asked"
	}
	return fmt.Sprintf("%d of %d agents have confirmed", r.Confirmed, r.Agents)
}

func countdown(r *arrival.Report) string {
	if r.TTLSeconds == 0 {
		return ""
	}
	return fmt.Sprintf("; the TTL ends in %d s", r.TTLSeconds)
}

// showProgress replaces the last line at a terminal.
func (w *Waiter) showProgress(line string) {
	if w.c.Interactive() {
		_, _ = fmt.Fprint(w.c.Err, "\r\x1b[K", line) // there is no other stream for the error
	}
}

// Show prints the result. again tells the user how to repeat the wait.
func (r Result) Show(c *command.Command, again string) {
	if !r.Ended {
		c.Say("After %v, %s.", r.took.Round(100*time.Millisecond), progress(r.Report))
	}
	gaps := slices.Concat(r.Gaps, r.Ignored)
	shown, width := gaps[:min(len(gaps), maxShown)], 0
	for _, g := range shown {
		width = max(width, len(g.Subject()))
	}
	for _, g := range shown {
		c.Say("%s", fmt.Sprintf("  %-8s  %-*s  %s", g.State, width, g.Subject(), g.Text))
	}
	if more := len(gaps) - len(shown); more > 0 {
		c.Say("  and %d more, which -format=json lists", more)
	}
	for _, line := range r.Obstacles() {
		c.Say("%s", line)
	}
	for _, note := range r.Notes {
		c.Say("Note: %s.", note)
	}
	if r.Ended {
		return
	}
	c.Say("No wait covers agents that had left before it, open connections or programs' own caches: see %s.", arrival.Limits)
	if awaitsTTL(r.Report) {
		c.Say("A new wait counts the TTL from its own start, so omit -timeout or choose one above the TTL.")
	}
	if r.State != arrival.Arrived {
		c.Say("%s", c.AsTyped(again))
	}
}

// Exit returns the error that gives the command its exit code.
func (r Result) Exit() error {
	switch r.State {
	case arrival.Arrived:
		return nil
	case arrival.Unknown:
		return command.Exit(4)
	}
	return command.Exit(2)
}
