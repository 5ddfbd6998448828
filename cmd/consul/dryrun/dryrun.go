// Package dryrun previews a command's change, and asks before a large one.
package dryrun

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/lookups"
	"consul.internal/model/preview"
	"github.com/hashicorp/consul/api"
)

const (
	// scriptWait is how long a script waits for a preview before it goes on without one.
	scriptWait = 2 * time.Second
	// userWait replaces scriptWait for a dry run, and for a command that may prompt.
	userWait = 10 * time.Second
	// named is the maximum number of names that a warning quotes.
	named = 5
)

// Gate decides whether a command makes its change.
type Gate struct {
	c        *command.Command
	Dry, Yes bool
	lookups  *lookups.Flag // nil unless the change concerns names
}

// New registers -dry-run and -yes.
func New(c *command.Command) *Gate {
	g := NeverAsking(c)
	c.Flags.BoolVar(&g.Yes, "yes", false, "Do not ask before a large change.")
	return g
}

// ForNames is like New for a change of DNS answers. It also registers -lookups.
func ForNames(c *command.Command) *Gate {
	g := New(c)
	g.lookups = lookups.NewFlag(c)
	return g
}

// NeverAsking registers only -dry-run.
func NeverAsking(c *command.Command) *Gate {
	g := &Gate{c: c, Yes: true}
	c.Flags.BoolVar(&g.Dry, "dry-run", false, "Show the effect, and change nothing.")
	return g
}

func (g *Gate) asks() bool { return !g.Yes && g.c.Interactive() }

// Check previews a change in the datacenter selected by -datacenter, and reports whether to make the change.
// If not, the command ends with err.
func (g *Gate) Check(client *api.Raw, change preview.Change) (proceed bool, err error) {
	risks, err := g.Preview(client, g.c.Write(), change)
	if err != nil {
		return false, err
	}
	return g.Pass(risks)
}

// Pass warns of the risks, and asks for confirmation at a terminal. It returns the same results as Check.
// If the user declines, the error is command.Exit(1).
func (g *Gate) Pass(risks []string) (proceed bool, err error) {
	Warn(g.c, risks)
	switch {
	case g.Dry:
		return false, g.End()
	case len(risks) > 0 && g.asks() && !g.c.Confirm("Make this change?"):
		return false, command.Exit(1)
	}
	return true, nil
}

// End prints the last line of a dry run. It returns nil, as the result of the command.
func (g *Gate) End() error {
	g.c.Say("This was a dry run. Nothing was changed.")
	return nil
}

// Warn prints each risk on standard error.
func Warn(c *command.Command, risks []string) {
	for _, risk := range risks {
		c.Fail("Warning: %s", risk)
	}
}

// Preview returns the risks of a change. A dry run also prints the effect. Only a dry run fails if there is no preview.
func (g *Gate) Preview(client *api.Raw, opts *api.WriteOptions, change preview.Change) (risks []string, err error) {
	wait := scriptWait
	if g.Dry || g.asks() {
		wait = userWait
	}
	ctx, cancel := context.WithTimeout(context.Background(), wait)
	defer cancel()
	var e preview.Effect
	_, err = client.Write(preview.Path, change, &e, opts.WithContext(ctx))
	status, answered := errors.AsType[api.StatusError](err)
	switch {
	case status.Code == http.StatusNotFound:
		err = command.ErrNoRoute
	case answered:
		err = errors.New(status.Body)
	case err != nil && ctx.Err() != nil:
		err = fmt.Errorf("the leader has not answered within %s", wait)
	}
	switch {
	case err != nil && g.Dry:
		return nil, fmt.Errorf("The dry run has failed: %w", err)
	case err != nil && status.Code < http.StatusNotFound && ctx.Err() == nil:
		return nil, nil // the write itself reports an invalid change, a missing right and an agent that does not run
	case err != nil:
		if g.asks() || ctx.Err() != nil {
			g.c.Fail("Warning: the effect of this change is unknown: %s", err)
		}
		return change.EvidentRisks(), nil
	case g.Dry:
		g.show(&e, &change)
	}
	return append(emptied(&e), e.Risks...), nil
}

func (g *Gate) show(e *preview.Effect, change *preview.Change) {
	if change.Intention == nil && (e.Changed > 0 || len(e.Risks) == 0) { // a risk may concern names that the preview cannot list
		g.c.Say("%s would answer differently in %s.", count(e.Changed), e.Datacenter)
	}
	var names []string
	for _, n := range e.Names {
		names = append(names, n.Name)
	}
	datacenter := e.Datacenter
	if change.Entry != nil || change.Zone != nil { // these are replicated
		datacenter = ""
	}
	asked := g.lookups.Ask(datacenter, names)
	defer g.lookups.End(asked)
	for i, n := range e.Names {
		g.c.Say("%s\n  now:   %s\n  then:  %s", n.Name, n.Before, n.After)
		if asked != nil && i < len(asked.Names) {
			g.c.Say("  asked: %s", asked.Line(asked.Names[i]))
		}
	}
	if more := e.Changed - len(e.Names); more > 0 {
		g.c.Say("Not shown: %s, because the list is limited or the token lacks the right to read.", count(more))
	}
	for _, note := range e.Notes {
		g.c.Say("Note: %s", note)
	}
}

// emptied returns a warning that some names would no longer resolve, or nil.
func emptied(e *preview.Effect) []string {
	if e.Emptied == 0 {
		return nil
	}
	var names []string
	for _, n := range e.Names {
		if n.Emptied {
			names = append(names, n.Name)
		}
	}
	return []string{fmt.Sprintf("this leaves %s without an answer in %s%s", count(e.Emptied), e.Datacenter, some(names, e.Emptied))}
}

// some returns the end of a sentence that quotes the first of total names, such as ": a, b and 3 more".
func some(names []string, total int) string {
	names = names[:min(len(names), named)]
	switch len(names) {
	case 0:
		return ""
	case total:
		return ": " + strings.Join(names, ", ")
	}
	return fmt.Sprintf(": %s and %d more", strings.Join(names, ", "), total-len(names))
}

func count(names int) string {
	switch names {
	case 0:
		return "No name"
	case 1:
		return "1 name"
	}
	return fmt.Sprintf("%d names", names)
}

// Convert copies a value of the official client's type into this program's type with the same JSON encoding.
func Convert(from, to any) error {
	text, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, to)
}
