package judge

import (
	"cmp"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"time"

	"consul.internal/test/judge/model"
)

// timelineLength is how far back the timeline of a wrong answer goes.
const timelineLength = 30 * time.Second

// Promise names what a failure has broken. The rules of package model are promises too.
type Promise string

const (
	G3          Promise = "G3"          // a datacenter that is cut off keeps its names, however long
	G4          Promise = "G4"          // a failing check reaches the answers
	G5          Promise = "G5"          // an acknowledged write survives, and a compare-and-set has one winner
	G6          Promise = "G6"          // there is one cluster, whatever happens to addresses and roles
	G11         Promise = "G11"         // the cluster recovers by itself
	G12         Promise = "G12"         // replication never destroys the last copy
	G13         Promise = "G13"         // other name servers disturb only their own names
	G16         Promise = "G16"         // a server drops a history only for a majority or an operator, and saves it first
	G18         Promise = "G18"         // federation works on far and narrow paths
	G19         Promise = "G19"         // a healed federation has no finding about its set-up
	G20         Promise = "G20"         // a gossip key keeps strangers from the server port
	G21         Promise = "G21"         // a large reply is whole or fails, and gives its memory back
	R7          Promise = "R7"          // a confirmed drain has arrived
	Lookups     Promise = "lookups"     // a report omits no lookup at a present member, unless it names a gap for it
	Cached      Promise = "cached"      // a reply from memory is as recent as its Age says
	Recorded    Promise = "record"      // the record of health has each long outage of a name or a gap, and no other
	Logins      Promise = "logins"      // a login at a provider gives one token, which has a name and an end
	Stillness   Promise = "stillness"   // no server refuses, stops or gives way without a second history or a peers.json
	Leftovers   Promise = "leftovers"   // no session outlives its TTL, and no subscription its agent
	Locks       Promise = "locks"       // no lock has two holders, and a lock ends with its session, its check or its node
	Blocking    Promise = "blocking"    // a blocking query returns when its result changes
	States      Promise = "states"      // the servers of a datacenter have the same state, which a snapshot keeps whole
	Revocations Promise = "revocations" // a deleted or blocked token works nowhere, and a revoked machine is locked out
	Enrolment   Promise = "enrolment"   // an invited machine enrols, is in the catalog and answers
	Invitations Promise = "invitations" // an invitation for one use never enrols two machines
	Keys        Promise = "keys"        // enrolled agents agree on the root and the gossip keys
	Return      Promise = "return"      // a machine that is not revoked returns by itself
	Rebuild     Promise = "rebuild"     // a rebuild beside a live site is refused, or harms nothing
	Root        Promise = "root"        // root controls its own agent, also without servers, and no other
	OnePrimary  Promise = "one primary" // all agents follow the last promotion
	Replication Promise = "replication" // all datacenters get the primary's objects
	Serials     Promise = "serials"     // a serial has one content, and secondary name servers converge
	Undo        Promise = "undo"        // an undo restores the answers from before the change
	Status      Promise = "status"      // the status shows lasting problems, and no others
	Addresses   Promise = "addresses"   // the catalog has each machine's present name and address
	Readiness   Promise = "readiness"   // a running agent is never down, and is ready only with current names
	Listings    Promise = "listings"    // the machine's resolver learns of all zones
	Progress    Promise = "progress"    // a command succeeds once the faults have ended
	Simulation  Promise = "simulation"  // the simulation itself works

	// Registrations is broken unless an agent keeps the changes that it has acknowledged, and the catalog soon has them.
	Registrations Promise = "G9"
)

// Failure is a broken promise, with the timeline that has led to it.
type Failure struct {
	Promise Promise
	Text    string
}

func (f Failure) String() string { return fmt.Sprintf("%s is broken: %s", f.Promise, f.Text) }

// wrongAnswers describes the first wrong answer for each breach, and lists where else it occurred.
func (w *world) wrongAnswers(verdict *model.Verdict) (all []Failure) {
	var breaches []model.Breach
	found := map[model.Breach][]model.Violation{}
	for _, v := range verdict.Violations {
		if found[v.Breach] == nil {
			breaches = append(breaches, v.Breach)
		}
		found[v.Breach] = append(found[v.Breach], v)
	}
	for _, b := range breaches {
		first := found[b][0]
		a := first.Answer
		text := b.What + "\n" + w.describe(first)
		text += w.timeline(verdict.Timeline(a, a.Asked-timelineLength), a.Done-2*timelineLength, a.Done)
		all = append(all, Failure{Promise(b.Rule), text + w.further(found[b][1:])})
	}
	return all
}

func (w *world) describe(v model.Violation) string {
	a := v.Answer
	text := fmt.Sprintf("at %s %s answered %s with %v", model.Clock(a.Asked), w.machines[a.Agent], a.Name.Text, a)
	if v.Detail != "" {
		text += ": " + v.Detail
	}
	return text + "\n"
}

// further lists further violations, at most one for each agent in ten seconds.
func (w *world) further(violations []model.Violation) string {
	const most, apart = 12, 10 * time.Second
	if len(violations) == 0 {
		return ""
	}
	lines := []string{fmt.Sprintf("%d more answers of this kind, such as:\n", len(violations))}
	next := map[int]time.Duration{}
	for _, v := range violations {
		if a := v.Answer; a.Asked >= next[a.Agent] && len(lines) <= most {
			next[a.Agent] = a.Asked + apart
			lines = append(lines, "  "+w.describe(v))
		}
	}
	return strings.Join(lines, "")
}

// timeline merges events with the faults and commands between two times.
func (w *world) timeline(events []model.Event, from, until time.Duration) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range w.events {
		if e.At >= from && e.At <= until {
			events = append(events, e)
		}
	}
	slices.SortStableFunc(events, func(a, b model.Event) int { return cmp.Compare(a.At, b.At) })
	var b strings.Builder
	fmt.Fprintf(&b, "timeline, with the layout %+v:\n", *w.layout)
	for _, e := range events {
		fmt.Fprintf(&b, "%9s  %s\n", model.Clock(e.At), e.Text)
	}
	return b.String()
}

// abort notes a broken promise, and ends the run. Only the goroutine that follows the plan may call it.
func (w *world) abort(broken Promise, format string, args ...any) {
	text := fmt.Sprintf("at %s: %s\n%s", model.Clock(w.now()), fmt.Sprintf(format, args...), w.timeline(nil, w.roundBegan, w.now()))
	w.fail(Failure{broken, text})
	runtime.Goexit()
}

// fail notes the first failure of each promise.
func (w *world) fail(f Failure) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.ContainsFunc(w.failures, func(o Failure) bool { return o.Promise == f.Promise }) {
		w.failures = append(w.failures, f)
	}
}

// failIn notes that a datacenter has just broken a promise.
func (w *world) failIn(broken Promise, dc model.Datacenter, format string, args ...any) {
	text := fmt.Sprintf("at %s in %s: %s\n", model.Clock(w.now()), dc, fmt.Sprintf(format, args...))
	w.fail(Failure{broken, text + w.timeline(nil, w.now()-timelineLength, w.now())})
}
