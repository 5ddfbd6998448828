package identity

import (
	"time"

	"go.uber.org/zap"

	"consul.internal/model/trust"
)

// skewEvery is how often a machine rechecks its clock while it differs from a server's clock. A result is valid for twice as long.
const skewEvery = time.Minute

// skew is a difference beyond trust.MaxSkew between this machine's clock and a server's.
type skew struct {
	server string
	ahead  time.Duration
	at     time.Time // without a monotonic reading, so that a step of the clock outdates the result
}

// noteClock compares the clocks after an exchange. unix is 0 if the answer has no time.
func (k *Keeper) noteClock(server string, unix int64) {
	now, old := time.Now().Round(0), k.currentSkew()
	switch ahead := now.Sub(time.Unix(unix, 0)); {
	case unix != 0 && ahead.Abs() > trust.MaxSkew:
		k.skew.Store(&skew{server: server, ahead: ahead, at: now})
		if old == nil {
			k.logClock()
		}
	case old != nil && old.server == server:
		k.skew.Store(nil)
	}
}

// currentSkew returns the clock skew that a recent exchange has found, or nil.
func (k *Keeper) currentSkew() *skew {
	if s := k.skew.Load(); s != nil && time.Since(s.at).Abs() < 2*skewEvery {
		return s
	}
	return nil
}

// exchangeInterval returns the longest time until the next exchange.
func (k *Keeper) exchangeInterval() time.Duration {
	if k.currentSkew() != nil {
		return skewEvery
	}
	return exchangeEvery
}

func (k *Keeper) clock() trust.Clock {
	c := k.State().Clock()
	if s := k.currentSkew(); s != nil {
		c.Skew, c.SkewTo = s.ahead, s.server
	}
	return c
}

func (k *Keeper) logClock() {
	for _, c := range k.clock().Conditions() {
		k.log.Warn("a clock is wrong, or was wrong when a certificate was signed", zap.String("problem", c.Text), zap.String("remedy", c.Next()))
	}
}
