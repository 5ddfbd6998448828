package judge

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"consul.internal/store/state"
	"consul.internal/test/judge/model"
	"go.uber.org/zap"
)

const (
	// ledgerPause is the mean time between two writes in a datacenter.
	ledgerPause = 600 * time.Millisecond
	// writeLimit is how long a writer waits. A write of a secondary zone takes 5 s, because its primary is silent.
	writeLimit = 7 * time.Second
)

// ledger remembers the writes of a round (G5, G12). A round writes each object at most once, so that each write can be judged
// by itself. The backups are from the beginning of the round. The mutex of the world guards the entries and the number.
type ledger struct {
	entries []*entry
	number  int // of the last write
	writing sync.WaitGroup
	open    bool // writes may begin
	// closings counts how often the writes were ended. A step does that before it lets a state go back.
	closings int

	restored [model.Datacenters]bool // the operator has tried a restore
	lossless bool                    // a promotion has reported that the primary has handed over
	rescued  []report                // the files of disks that were lost later
}

// entry is the history of one object in a round.
type entry struct {
	kind *objectKind
	dc   model.Datacenter // of a local object
	name string

	settled      stored // at the beginning of the round
	write        *write // nil until it is written
	at           time.Duration
	through      *machine
	acknowledged bool
	exempt       bool // every disk that held its value is lost
	mayGoBack    bool // the operator has tried a partial restore that covers it
	mayRevert    bool // it has tried one for its kind, which undoes a change even where it does not undo a deletion
	wentBack     bool // a restore that covers it has begun after the write, and has succeeded
}

// due returns the value that the object must have, as far as the writer knows.
func (e *entry) due() string {
	if e.acknowledged {
		return e.write.value
	}
	return e.settled.value
}

// isChanged reports whether the round has written a new value into an existing object.
func (e *entry) isChanged() bool {
	return e.settled.value != "" && e.write != nil && e.write.value != ""
}

func (e *entry) String() string {
	name := e.name
	if e.kind.scope == local {
		name += " in " + e.dc.String()
	}
	if e.write == nil {
		return fmt.Sprintf("%s, which was %q before the round", name, e.settled.value)
	}
	return fmt.Sprintf("%s, which was %q, and was set to %q at %s through %s (acknowledged: %t)",
		name, e.settled.value, e.write.value, model.Clock(e.at), e.through, e.acknowledged)
}

// startLedger writes objects of all kinds in all datacenters, while the ledger is open and until ctx is done.
func (w *world) startLedger(ctx context.Context, wg *sync.WaitGroup) {
	entries := w.addEntries(objectKinds())
	for dc := range w.layout.datacenters() {
		usable := writableIn(dc, entries)
		w.every(ctx, wg, ledgerPause, func(r *rand.Rand) { w.write(ctx, pick(r, usable), pick(r, w.all(dc)), r.IntN(2) == 0) })
	}
	w.startRenames(ctx, wg)
}

// addEntries adds the objects of some kinds to the ledger, and returns them.
func (w *world) addEntries(kinds []*objectKind) (added []*entry) {
	for _, k := range kinds {
		for dc := range w.layout.datacenters() {
			for i := range k.objects {
				if k.scope == local || dc == dc1 {
					added = append(added, &entry{kind: k, dc: dc, name: fmt.Sprintf("%s-%02d", k.name, i)})
				}
			}
		}
	}
	w.ledger.entries = append(w.ledger.entries, added...)
	return added
}

// writableIn returns the entries that the agents of a datacenter can write.
func writableIn(dc model.Datacenter, entries []*entry) []*entry {
	return slices.DeleteFunc(slices.Clone(entries), func(e *entry) bool { return e.kind.scope == local && e.dc != dc })
}

// write creates, changes or deletes an object in the background, unless the round has written it.
func (w *world) write(ctx context.Context, e *entry, through *machine, deletes bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	l := &w.ledger
	if !l.open || w.paused.Load() || e.write != nil || through.agent == nil || through.frozen {
		return
	}
	l.number++
	x := write{name: e.name, value: fmt.Sprintf("v%dv", l.number), number: l.number, old: e.settled}
	switch {
	case e.settled.value != "" && (deletes || e.kind.final):
		x.value = ""
	case e.kind.value != nil:
		x.value = e.kind.value(l.number)
	}
	e.write, e.at, e.through = &x, w.now(), through
	l.writing.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, writeLimit)
		defer cancel()
		err := w.apply(ctx, through, e.kind, x)
		w.log.Named("judge").Debug("write", zap.String("name", x.name), zap.String("value", x.value), zap.Stringer("through", through), zap.Error(err))
		if err == nil {
			w.count(&w.counts.Writes, e.kind.name)
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		e.acknowledged = err == nil
	})
}

// whileOpen calls do if writes may begin. closeLedger waits for it.
func (w *world) whileOpen(do func()) {
	w.mu.Lock()
	open := w.ledger.open && !w.paused.Load()
	if open {
		w.ledger.writing.Add(1)
		defer w.ledger.writing.Done()
	}
	w.mu.Unlock()
	if open {
		do()
	}
}

// closeLedger ends the writes of a round.
func (w *world) closeLedger() {
	w.change(func() {
		w.ledger.open = false
		w.ledger.closings++
	})
	w.ledger.writing.Wait()
}

// contents has the ledger's objects in one state, by name.
type contents map[string]stored

func contentsOf(s *state.State) contents {
	all := contents{}
	for _, k := range allObjectKinds() {
		k.read(s, func(name string, v stored) {
			if strings.HasPrefix(name, k.name+"-") {
				all[name] = v
			}
		})
	}
	return all
}

// stateOf returns the newest state that a server of a datacenter has applied.
func (w *world) stateOf(dc model.Datacenter) *state.State {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.truth[dc].state
}

// allContents returns the objects of each datacenter.
func (w *world) allContents() (all []contents) {
	for dc := range w.layout.datacenters() {
		all = append(all, contentsOf(w.stateOf(dc)))
	}
	return all
}

// holder returns the datacenter whose state decides about an object.
func (w *world) holder(e *entry) model.Datacenter {
	if e.kind.scope == local {
		return e.dc
	}
	return w.primary
}

// isCopied reports whether a datacenter other than one has the value that is due for a global object.
func isCopied(e *entry, all []contents, but model.Datacenter) bool {
	for dc, c := range all {
		if e.kind.scope != local && model.Datacenter(dc) != but && e.due() != "" && c[e.name].value == e.due() {
			return true
		}
	}
	return false
}

// noteLoss exempts the values that only the lost disks of a datacenter have held. A deletion is among them, because a secondary
// does not list what a rebuilt primary has in excess (docs/reference/federation.md).
func (w *world) noteLoss(dc model.Datacenter) {
	w.closeLedger()
	all := w.allContents()
	for _, e := range w.ledger.entries {
		e.exempt = e.exempt || (w.holder(e) == dc && !isCopied(e, all, dc))
	}
	w.change(func() { w.ledger.open = true })
}

// checkCopies checks that the secondaries have kept their copies while the primary is empty (G12).
func (w *world) checkCopies() {
	w.closeLedger()
	all := w.allContents()
	for _, e := range w.ledger.entries {
		if e.kind.scope != local && e.write == nil && e.due() != "" && !e.exempt && !isCopied(e, all, w.primary) {
			w.abort(G12, "the primary has lost its data, and the last copy is gone of %s", e)
		}
	}
	w.change(func() { w.ledger.open = true })
}

// deliverLateWrites lets the failed writes of a round take effect now, if they ever do. A request that was sent into a cut arrives with
// TCP's next retransmission, which can be long after the repair. It would then look like a change without a write in the next round.
func (w *world) deliverLateWrites() {
	failed := func(e *entry) bool { return e.write != nil && !e.acknowledged }
	if slices.ContainsFunc(w.ledger.entries, failed) && w.net.Retransmit() {
		time.Sleep(time.Second) // the servers forward and commit them
	}
}

// judgeLedger checks that each acknowledged write is in effect, was undone by a restore, or is in a reported file. It then begins
// the next round.
func (w *world) judgeLedger(reports []report) {
	w.deliverLateWrites()
	l, all := &w.ledger, w.allContents()
	for _, e := range l.entries {
		now := all[w.holder(e)][e.name]
		if broken, text := w.judgeEntry(e, now.value, reports); broken != "" {
			w.abort(broken, "%s", text)
		}
		*e = entry{kind: e.kind, dc: e.dc, name: e.name, settled: now}
	}
	l.restored, l.lossless, l.rescued = [model.Datacenters]bool{}, false, nil
}

// judgeEntry returns the promise that the present value of an object breaks, and how. The promise is empty if the value is right.
func (w *world) judgeEntry(e *entry, now string, reports []report) (broken Promise, text string) {
	l, earlier := &w.ledger, now == e.settled.value
	restored := l.restored[e.dc] || (e.kind.scope != local && slices.Contains(l.restored[:], true)) // it may have been the primary
	switch {
	case e.wentBack && !earlier:
		return G5, fmt.Sprintf("although a partial restore has succeeded, %q is the value of %s", now, e)
	case now == e.due(), e.write != nil && now == e.write.value:
	case w.exempt(model.Undone, earlier && restored):
	case w.exempt(model.PartlyUndone, earlier && (e.mayGoBack || (e.mayRevert && e.isChanged()))):
	case w.exempt(model.LostWrite, e.exempt && (earlier || now == "")):
	case e.kind.scope == local:
		return G5, fmt.Sprintf("%q is the value of %s", now, e)
	case l.lossless:
		return G12, fmt.Sprintf("although the primary has handed over, %q is the value of %s", now, e)
	case !w.exempt(model.SavedWrite, slices.ContainsFunc(reports, func(r report) bool { return r.has(e) })):
		return G12, fmt.Sprintf("%q is the value of %s, and none of the %d reported files has the write", now, e, len(reports))
	}
	return "", ""
}
