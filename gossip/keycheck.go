package gossip

import (
	"bytes"
	"context"
	"crypto/sha256"
	"slices"
	"time"
)

// keyChecks is how often FindOtherKeys asks each member, in case packets are lost.
const keyChecks = 3

// FindOtherKeys returns one of the named members whose ManagedKeys differ from this member's, or "". Only such members reply, so
// one that is down, or that lacks the key in use, is not found.
func (p *Pool) FindOtherKeys(ctx context.Context, names []string) string {
	if p.usable() != nil || p.prober.keys == nil {
		return ""
	}
	found := make(chan string, 1)
	seq, forget := p.prober.onResult(func(from string) {
		select {
		case found <- from:
		default:
		}
	})
	defer forget()
	question := probeMessage{From: p.cfg.Name, Seq: seq, Keys: p.prober.keys.digest()}
	for range keyChecks {
		for _, name := range names {
			if at, known := p.filter.where(name); known && name != p.cfg.Name {
				p.prober.sendMessage(peer{name, at}, msgKeys, question)
			}
		}
		select {
		case name := <-found:
			if slices.Contains(names, name) {
				return name
			}
		case <-ctx.Done():
			return ""
		case <-time.After(probePause):
		}
	}
	return ""
}

// digest identifies the keys, and which of them encrypts. It does not reveal a new key to a member that has only an old one.
func (m *ManagedKeys) digest() []byte {
	keys := slices.Clone(m.ring.GetKeys())
	slices.SortFunc(keys[min(1, len(keys)):], bytes.Compare)
	sum := sha256.Sum256(bytes.Join(keys, nil))
	return sum[:]
}
