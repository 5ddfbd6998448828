package steered

import (
	"context"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/sleep"
	"consul.internal/model/condition"
)

// PortStatus is the body of GET /v1/agent/steered-port.
type PortStatus struct {
	Names int // the names and remote targets that the port's lists have needed in the last two minutes
	Limit int
	// Crowded is set if the port has refused a reader in the last minute, because too many have different rights.
	Crowded bool `json:",omitempty"`
}

// PortStatus says how near the lists of the steered port are to their limit.
func (h *Handler) PortStatus() PortStatus {
	f := &h.followed
	f.mu.Lock()
	defer f.mu.Unlock()
	f.expire()
	st := PortStatus{len(f.used), f.limit, h.listings.crowded()}
	if time.Since(f.large.at) < followedIdle {
		st.Names = max(st.Names, f.large.names)
	}
	return st
}

// Conditions warns from three quarters of the limit.
func (s PortStatus) Conditions() (l condition.List) {
	if s.Crowded {
		l.Add(condition.SteeredPortCrowded, "the steered port refuses to list the services for some tokens, because too many have different rights")
	}
	switch {
	case s.Names > s.Limit:
		l.Add(condition.SteeredPortFull,
			"the steered port refuses to list the services, so proxies get no updates: it needs at least %d names, and the limit is %d", s.Names, s.Limit)
	case s.Names > 0 && 4*s.Names >= 3*s.Limit:
		l.Add(condition.SteeredPortFull.As(condition.Advice),
			"the steered port follows %d names, and refuses to list more than %d", s.Names, s.Limit)
	case s.Names > 0:
		l.Pass("proxies", "the steered port follows %d of at most %d names", s.Names, s.Limit)
	}
	return l
}

// Run looks after the steered port until ctx is done. It frees the listings whose readers have gone, and logs when the port begins
// and ceases to refuse lists. It keeps calling announce with that state, for the servers.
func (h *Handler) Run(ctx context.Context, announce func(refusing bool)) {
	const interval = 2 * time.Second
	var logged condition.List
	for sleep.For(ctx, interval) {
		h.listings.expire()
		faults := h.PortStatus().Conditions().Faults()
		for _, f := range faults {
			if !logged.Has(f.Problem) {
				h.deps.Log.Warn(f.Text+"; "+f.Next(), zap.String("code", string(f.Code)))
			}
		}
		if len(faults) == 0 && len(logged) > 0 {
			h.deps.Log.Info("The steered port no longer refuses lists")
		}
		logged = faults
		announce(len(faults) > 0)
	}
}
