package observe

import (
	"time"

	"consul.internal/model/condition"
)

// LateAfter is how long a query may wait for the agent before its answer is late (G1).
const LateAfter = 100 * time.Millisecond

// Overload counts the UDP queries that suffered because the agent did not keep up.
type Overload struct {
	Late          uint64 // answered after a wait of more than LateAfter
	SocketDropped uint64 // dropped by the kernel
	QueueDropped  uint64 // dropped from the queue of the slow path
	Unsent        uint64 // answered, but the reply could not be sent
}

func (o Overload) since(earlier Overload) Overload {
	return Overload{
		o.Late - earlier.Late, o.SocketDropped - earlier.SocketDropped, o.QueueDropped - earlier.QueueDropped, o.Unsent - earlier.Unsent,
	}
}

// An overload is reported for overloadMemory, if it has hit at least fewQueries. It is a fault only while it lasts: faultSteps of
// the samples in the last minute must each show it for one query in faultShare.
const (
	overloadMemory = 5 * time.Minute
	fewQueries     = 10
	faultSteps     = 3
	faultShare     = 100
)

// Conditions reports the late and dropped queries of the last minutes.
func (t Traffic) Conditions() (l condition.List) {
	if len(t) > 0 && t[0].Restarted { // the queries that piled up during the restart are no overload
		t = t[1:]
	}
	if len(t) == 0 {
		return nil
	}
	o := t[len(t)-1].Overload.since(t.tail(overloadMemory)[0].Overload)
	report := func(p condition.Problem, count func(Overload) uint64, format string) {
		if count(o) < fewQueries {
			return
		}
		if !t.lasts(count) {
			p = p.As(condition.Advice)
		}
		l.Add(p, "in the last %.0f minutes, "+format, overloadMemory.Minutes(), count(o))
	}
	report(condition.DNSLate, func(o Overload) uint64 { return o.Late },
		"%d DNS queries waited more than "+LateAfter.String()+" for this agent, because it was paused or short of CPU")
	report(condition.DNSSocketFull, func(o Overload) uint64 { return o.SocketDropped },
		"the kernel dropped %d DNS queries, because this agent did not read its socket in time")
	report(condition.DNSQueueFull, func(o Overload) uint64 { return o.QueueDropped },
		"this agent dropped %d DNS queries, because more of them needed the slow path than it could answer")
	report(condition.DNSSendFails, func(o Overload) uint64 { return o.Unsent },
		"this agent could not send %d DNS replies, because its send buffer was full or the kernel refused them")
	return l
}

// lasts reports whether the overload that count measures has gone on through the last minute.
func (t Traffic) lasts(count func(Overload) uint64) bool {
	minute, steps := t.tail(time.Minute), 0
	for i := 1; i < len(minute); i++ {
		n := count(minute[i].Overload.since(minute[i-1].Overload))
		if n >= fewQueries && n*faultShare >= minute[i].Replies-minute[i-1].Replies {
			steps++
		}
	}
	return steps >= faultSteps
}
