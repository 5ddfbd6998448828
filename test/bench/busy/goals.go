//go:build linux

package main

import (
	"fmt"
	"time"
)

// nsdFloor is the least that NSD's 99th percentile counts as. It is about one time slice of the kernel's scheduler.
const nsdFloor = 4 * time.Millisecond

// A verdict lists what the current binary did wrong in one row.
type verdict struct {
	faults []string // fail the run
	stalls []string // fail the run on a quiet machine; on a shared one, other programs can cause them
	misses []string // are missed goals
}

// judge compares the summary of the current binary with the goals. before is the former binary's summary, or nil.
func judge(s setting, l load, now sample, before *sample) (v verdict) {
	// NSD's figure is the one beside the former binary, so that slowing NSD gains nothing.
	nsd, allowedFailures := now.dns[atNSD].P99, 0
	if before != nil {
		nsd, allowedFailures = before.dns[atNSD].P99, before.failed
	}
	var limit time.Duration
	if !l.noRatio {
		limit = time.Duration(s.ratio * float64(max(nsd, nsdFloor)))
	}
	mayBeStale := int(l.staleFor.Seconds() * atClient.rate())
	v.judgeKnownNames("at the server", now.dns[atServer], limit, mayBeStale)
	if !s.formerClient {
		v.judgeKnownNames("at the client agent", now.dns[atClient], limit, mayBeStale)
	}
	others := now.dns.others()
	v.faults = appendCount(v.faults, others.Lost, "other queries lost")
	v.faults = appendCount(v.faults, others.Wrong, "other queries answered wrongly")
	v.stalls = appendCount(v.stalls, now.elections, "elections")
	v.misses = appendCount(v.misses, now.vanished, "agents vanished")
	if now.failed > allowedFailures {
		v.misses = append(v.misses, fmt.Sprintf("%d failed requests (goal %d)", now.failed, allowedFailures))
	}
	return v
}

// judgeKnownNames judges the answers of one agent. A limit of 0 allows any 99th percentile.
func (v *verdict) judgeKnownNames(where string, t tally, limit time.Duration, mayBeStale int) {
	v.faults = appendCount(v.faults, t.Lost, "queries lost "+where)
	v.faults = appendCount(v.faults, t.Wrong, "wrong answers "+where)
	v.stalls = appendCount(v.stalls, t.Late, "late answers "+where)
	v.misses = appendCount(v.misses, t.Paused, "answers "+where+" were late because a core had paused")
	if t.Stale > mayBeStale {
		v.misses = appendCount(v.misses, t.Stale, "stale answers "+where)
	}
	if limit > 0 && t.P99 > limit {
		v.misses = append(v.misses, fmt.Sprintf("p99 of %.1f ms %s (goal %.1f)", milliseconds(t.P99), where, milliseconds(limit)))
	}
}

func appendCount(list []string, count int, what string) []string {
	if count == 0 {
		return list
	}
	return append(list, fmt.Sprint(count, " ", what))
}
