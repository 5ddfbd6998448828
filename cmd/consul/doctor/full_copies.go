package doctor

import (
	"context"
	"strings"

	"consul.internal/view"
	"consul.internal/view/datacenters"
)

// fullCopies says whether the agent would answer all names during an outage, or only those that it was asked for.
func (p *checker) fullCopies(ctx context.Context) {
	if p.self == nil {
		return
	}
	var copies []datacenters.FullCopy
	if err := p.get(ctx, "/v1/agent/full-copies", &copies); err != nil {
		return // the release has none
	}
	byState := map[view.FullState][]string{}
	names, bytes := 0, 0
	for _, c := range copies {
		if c.Complete {
			c.State, names, bytes = view.FullCurrent, names+c.Names, bytes+c.Bytes
		}
		byState[c.State] = append(byState[c.State], c.Datacenter)
	}
	for _, state := range view.FullStates() {
		if len(byState[state]) == 0 {
			continue
		}
		const asked = "during an outage this agent answers only the names of %s that it was asked for or prefetches: %s"
		dcs := strings.Join(byState[state], ", ")
		switch why, remedy := withoutCopy(state); {
		case state == view.FullCurrent:
			p.ok("names", "this agent keeps all names of %s that its DNS token may read (%d names, %.1f MiB)", dcs, names, float64(bytes)/(1<<20))
		case remedy == "":
			p.ok("names", asked, dcs, why)
		default:
			p.advise("names", remedy, asked, dcs, why)
		}
	}
}

// withoutCopy returns why there is no complete copy, and the remedy if the operator can do something.
func withoutCopy(state view.FullState) (why, remedy string) {
	switch state {
	case view.FullOff:
		return "full_copy.memory_mb is 0", ""
	case view.FullNames:
		return "the datacenter has too many names", "raise full_copy.client_names on the servers, if every client agent can hold them"
	case view.FullPushes:
		return "the datacenter changes too often for its number of agents", "raise full_copy.client_pushes on the servers, or add servers"
	case view.FullMemory:
		return "all names do not fit into full_copy.memory_mb", "raise full_copy.memory_mb, or list the important services in federation.prefetch"
	case view.FullToken:
		return "the servers refuse its DNS token", "set a valid acl.tokens.dns"
	case view.FullOldServer:
		return "its server is of release 0.2.0 or older", "upgrade the servers"
	case view.FullNoRelay:
		return "the server that relays them has no copy", "run consul doctor on that server; consul federation status names it"
	}
	return "it has not loaded all names yet", ""
}
