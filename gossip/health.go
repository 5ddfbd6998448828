package gossip

import (
	"context"
	"slices"
	"time"

	"consul.internal/model/catalog"
)

const (
	// healthPage is how many services one packet asks about. The question then fits into maxProbeMessage, and its reply is smaller.
	healthPage = 64
	// A page is asked for up to healthTries times, with healthPause in between.
	healthTries, healthPause = 4, 250 * time.Millisecond
)

// AskHealth asks the member with the given name and node ID about the health of services (its Deps.Health). The result has a value
// for each service, which is catalog.LocalUnknown where no reply has come.
func (p *Pool) AskHealth(ctx context.Context, name, id string, services []catalog.ServiceHash) []catalog.LocalHealth {
	report := make([]catalog.LocalHealth, len(services))
	at, known := p.filter.where(name)
	if p.usable() != nil || !known {
		return report
	}
	rest := report
	for page := range slices.Chunk(services, healthPage) {
		reply := p.prober.askHealth(ctx, peer{name, at}, probeMessage{Node: name, NodeID: id, From: p.cfg.Name, Services: page})
		if len(reply) != len(page) {
			break
		}
		rest = rest[copy(rest, reply):]
	}
	return report
}

// askHealth repeats one question until it has a reply. It returns nil if none comes.
func (p *prober) askHealth(ctx context.Context, to peer, question probeMessage) []catalog.LocalHealth {
	replies := make(chan []catalog.LocalHealth, 1)
	seq, forget := p.onResult(func(m probeMessage) {
		select {
		case replies <- m.Health:
		default: // the reply to an earlier try is waiting
		}
	})
	defer forget()
	question.Seq = seq
	for range healthTries {
		p.sendMessage(to, msgHealth, question)
		select {
		case reply := <-replies:
			return reply
		case <-ctx.Done():
			return nil
		case <-time.After(healthPause):
		}
	}
	return nil
}

// answerHealth replies to a member's question. It ignores one for another node that had this address, whose services this agent
// would call gone.
func (p *prober) answerHealth(m probeMessage) {
	back, member := p.filter.where(m.From)
	if !member || p.health == nil || m.Node != p.name || m.NodeID != p.filter.id {
		return
	}
	if report := p.health(m.Services); report != nil {
		p.sendMessage(peer{m.From, back}, msgResult, probeMessage{Seq: m.Seq, Health: report})
	}
}
