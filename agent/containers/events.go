package containers

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/sleep"
)

const (
	// firstRedial and lastRedial bound the backoff before reconnecting to the event stream.
	firstRedial, lastRedial = 100 * time.Millisecond, time.Second
	// streamLife is how long an event stream is used before reconnecting, because a hung stream cannot be told from an idle one.
	streamLife = 10 * time.Minute
	// healthDelay is the delay between a health event and a second inspection of the container. Podman sends the event before it
	// stores the result.
	healthDelay = time.Second
	// replay is how far into the past a new event stream starts. Past events are the only way to learn that a container received a
	// stop signal while the agent was disconnected.
	replay = 10 * time.Minute
	// maxEventID is the maximum length of an unknown container's ID in an event. Real IDs have 64 characters.
	maxEventID = 128
)

// event is a message about a container or a network.
type event struct {
	Action string
	Actor  struct {
		ID         string
		Attributes struct{ Signal, Container string }
	}
	TimeNano int64
}

// watch triggers a reconciliation after each engine event, and whenever events may have been missed.
func (s *Source) watch(ctx context.Context) {
	logged := false
	for failures := 1; ; failures++ {
		begun := time.Now()
		err := s.stream(ctx)
		if _, refused := errors.AsType[statusError](err); refused && !logged { // the reconciliation reports other errors
			s.log.Warn("the container engine refuses to send events, so changes are noticed late; allow GET /events",
				zap.String("socket", s.cfg.Socket), zap.Duration("compared_every", compareEvery), zap.Error(err))
			logged = true
		}
		if time.Since(begun) > lastRedial {
			failures = 1
		}
		if !sleep.For(ctx, sleep.Doubled(failures, firstRedial, lastRedial)) {
			return
		}
	}
}

// stream handles engine events until the connection ends. It returns an error only if the stream could not be opened.
func (s *Source) stream(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, streamLife)
	defer cancel()
	// Treat the last second's events as new, because Podman replies before it starts listening for events.
	begun := time.Now().Add(-time.Second)
	filters := url.QueryEscape(`{"type":["container","network"]}`)
	body, err := s.engine.get(ctx, fmt.Sprintf("/events?since=%d&filters=%s", begun.Add(-replay).Unix(), filters))
	if err != nil {
		return err
	}
	defer body.Close() //nolint:errcheck // nothing was written
	s.outdateAll()
	defer s.loop.Trigger() // the reconciliation detects whether the engine is down
	lines := bufio.NewScanner(body)
	lines.Buffer(nil, maxEvent)
	for lines.Scan() {
		var e event
		switch err := json.Unmarshal(lines.Bytes(), &e); {
		case err != nil:
			s.outdateAll()
		case !strings.HasPrefix(e.Action, "exec"): // skip exec events: each health check run causes three
			s.note(&e, e.TimeNano != 0 && e.TimeNano < begun.UnixNano())
		}
	}
	return nil
}

// outdateAll expires all cached inspection results and triggers a reconciliation.
func (s *Source) outdateAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range s.known {
		k.expires = time.Time{}
	}
	s.loop.Trigger()
}

// note records an event and triggers a reconciliation that inspects the event's container. For a replayed event (past is true),
// note only tracks signals, because the inspection shows everything else.
func (s *Source) note(e *event, past bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.loop.Trigger()
	k := cmp.Or(s.known[e.Actor.ID], s.known[e.Actor.Attributes.Container])
	if k == nil {
		// Start tracking the unknown container if the event matters. The container may have services that were restored from disk,
		// if no listing has succeeded since the agent started.
		matters := e.Action == "kill" || (!past && new(report).note(e.Action))
		if !matters || len(s.known) >= 2*maxContainers || len(e.Actor.ID) > maxEventID {
			return
		}
		k = &cacheEntry{listEntry: listEntry{ID: e.Actor.ID}}
		s.known[k.ID] = k
	}
	k.expires = time.Time{}
	at := time.Unix(0, e.TimeNano)
	switch e.Action {
	case "kill":
		k.noteSignal(e.Actor.Attributes.Signal, at)
	case "start": // clear old signals: their timestamps mislead if the clock was set back
		k.signals = nil
	}
	if past {
		return
	}
	k.report.note(e.Action)
	if status, ok := strings.CutPrefix(e.Action, "health_status"); ok {
		k.settles = time.Now().Add(healthDelay)
		if !at.Before(k.life.Started) {
			k.life.noteHealth(strings.TrimPrefix(status, ": "))
		}
	}
	for _, other := range s.known {
		if other.running != nil && slices.Contains(other.running.owners, k.ID) {
			other.expires = time.Time{}
			if e.Action == "die" {
				other.report.note(e.Action) // other shared the network of the dead container
			}
		}
	}
}
