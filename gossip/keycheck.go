package gossip

import (
	"bytes"
	"context"
	"crypto/sha256"
	"slices"
	"sync/atomic"

	"consul.internal/internal/sleep"
)

// keyChecks is how many times FindOtherKeys asks each member, in case packets are lost.
const keyChecks = 3

// FindOtherKeys returns the named members whose ManagedKeys differ from this member's.
// Only such members reply, so a member that is down, or that lacks the key in use, is not found.
func (p *Pool) FindOtherKeys(ctx context.Context, names []string) []string {
	if p.usable() != nil || p.prober.keys == nil {
		return nil
	}
	replied := make(map[string]*atomic.Bool, len(names))
	for _, name := range names {
		replied[name] = new(atomic.Bool)
	}
	seq, forget := p.prober.onResult(func(m probeMessage) {
		if flag := replied[m.From]; flag != nil {
			flag.Store(true)
		}
	})
	defer forget()
	question := probeMessage{From: p.cfg.Name, Seq: seq, Keys: p.prober.keys.digest()}
	for range keyChecks {
		for _, name := range names {
			if at, known := p.filter.where(name); known && name != p.cfg.Name && !replied[name].Load() {
				p.prober.sendMessage(peer{name, at}, msgKeys, question)
			}
		}
		sleep.For(ctx, probePause)
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !replied[name].Load() })
}

// digest returns a hash that identifies the keys and the primary key among them.
// It does not reveal a new key to a member that has only an old key.
func (m *ManagedKeys) digest() []byte {
	keys := slices.Clone(m.ring.GetKeys())
	slices.SortFunc(keys[min(1, len(keys)):], bytes.Compare)
	sum := sha256.Sum256(bytes.Join(keys, nil))
	return sum[:]
}
