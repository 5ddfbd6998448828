package saved

import (
	"maps"
	"slices"
	"time"

	"consul.internal/model/arrival"
	"go.uber.org/zap"
)

// maxDrains limits the confirmed drains that an agent remembers. It does not learn of cancellations, so they count until their end.
const maxDrains = 1024

// Drains records in a file which drains this agent has confirmed.
type Drains struct {
	*small[arrival.Change] // by the drain's ID
}

// ReadDrains loads the confirmed drains from path, which may be empty.
func ReadDrains(path string, log *zap.Logger) *Drains {
	return &Drains{readSmall[arrival.Change](path, "which drains this agent has confirmed", `repeat "consul drain wait" for them`, log)}
}

// Put records a drain, and ignores a maintenance. It does not wait for the disk, and writes nothing for a drain that it has.
func (s *Drains) Put(c arrival.Change) {
	c.Position, c.Moves.Names = arrival.Position{}, nil
	s.mu.Lock()
	defer s.mu.Unlock()
	if old, known := s.values[c.Drain.ID]; c.IsMaintenance() || (known && old.Moves.Covers(c.Moves)) {
		return
	}
	if s.dropEnded(); len(s.values) >= maxDrains {
		byEnd := func(a, b arrival.Change) int { return a.Drain.Until.Compare(b.Drain.Until) }
		delete(s.values, slices.MinFunc(slices.Collect(maps.Values(s.values)), byEnd).Drain.ID)
	}
	s.values[c.Drain.ID] = c
	s.noteChange()
}

// Active returns the drains that have not reached their end.
func (s *Drains) Active() []arrival.Change {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropEnded()
	return slices.Collect(maps.Values(s.values))
}

func (s *Drains) dropEnded() {
	maps.DeleteFunc(s.values, func(_ string, c arrival.Change) bool { return !time.Now().Before(c.Drain.Until) })
}
