package containers

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/sleep"
)

const (
	// firstRedial and lastRedial bound the pause before the events are requested again.
	firstRedial, lastRedial = 100 * time.Millisecond, time.Second
	// streamLife is when a stream of events is replaced. A stream that hangs looks like one without news.
	streamLife = 10 * time.Minute
	// healthDelay is when a container is inspected a second time after an event about its health. Podman sends that event
	// before it stores the result.
	healthDelay = time.Second
	// defaultStopTimeout is how long the engines wait before they kill a container.
	defaultStopTimeout = 10 * time.Second
	// stopMargin is added to that time before a container that has survived its stop signal is registered again.
	stopMargin = time.Minute
	sigKill    = "9"
	// maxEventID limits the ID of a container that only events have named. The engines use 64 characters.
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

// watch triggers a comparison after each event, and whenever events may have been missed.
func (s *Source) watch(ctx context.Context) {
	logged := false
	for failures := 1; ; failures++ {
		begun := time.Now()
		err := s.stream(ctx)
		if _, refused := errors.AsType[statusError](err); refused && !logged { // the comparison reports all other errors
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

// stream follows the events until the connection ends. It returns an error if it could not begin.
func (s *Source) stream(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, streamLife)
	defer cancel()
	// Podman answers before it listens. With since, it also sends the events of that gap.
	filters := url.QueryEscape(`{"type":["container","network"]}`)
	body, err := s.engine.get(ctx, fmt.Sprintf("/events?since=%d&filters=%s", time.Now().Unix()-1, filters))
	if err != nil {
		return err
	}
	defer body.Close() //nolint:errcheck // nothing was written
	s.outdateAll()
	defer s.loop.Trigger() // finds out whether the engine has gone
	lines := bufio.NewScanner(body)
	lines.Buffer(nil, maxEvent)
	for lines.Scan() {
		var e event
		switch err := json.Unmarshal(lines.Bytes(), &e); {
		case err != nil:
			s.outdateAll()
		case !strings.HasPrefix(e.Action, "exec"): // each run of a health check has three of those
			s.note(&e)
		}
	}
	return nil
}

// outdateAll triggers a comparison that inspects all containers.
func (s *Source) outdateAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range s.known {
		k.expires = time.Time{}
	}
	s.loop.Trigger()
}

// note records what an event reports, and triggers a comparison that inspects its container.
func (s *Source) note(e *event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := cmp.Or(s.known[e.Actor.ID], s.known[e.Actor.Attributes.Container])
	if k != nil {
		k.report.note(e.Action)
	} else if r := (report{}); len(s.known) < 2*maxContainers && len(e.Actor.ID) <= maxEventID && r.note(e.Action) {
		// Its instances may be from before the agent's start, and no list may have succeeded since.
		k = &known{listed: listed{ID: e.Actor.ID}, report: r}
		s.known[k.ID] = k
	}
	if k != nil {
		k.expires = time.Time{}
		if strings.HasPrefix(e.Action, "health_status") {
			k.settles = time.Now().Add(healthDelay)
		}
		if c, signal := k.running, e.Actor.Attributes.Signal; c != nil && e.Action == "kill" && (signal == c.stopSignal || signal == sigKill) {
			k.stopped, k.stopping = time.Unix(0, e.TimeNano), time.Now().Add(c.stopTimeout+stopMargin)
		}
	}
	s.loop.Trigger()
}

// stopSignal returns the signal that tells the container to stop, as Docker's events name it: by its number on Linux.
func (c *container) stopSignal() string {
	numbers := map[string]string{
		"HUP": "1", "INT": "2", "QUIT": "3", "USR1": "10", "USR2": "12", "TERM": "15", "WINCH": "28", "PWR": "30", "RTMIN+3": "37",
	}
	own := strings.TrimPrefix(strings.ToUpper(cmp.Or(c.Config.StopSignal, "TERM")), "SIG")
	return cmp.Or(numbers[own], own, sigKill)
}

func (c *container) stopTimeout() time.Duration {
	const longest = 24 * 60 * 60
	switch seconds := c.Config.StopTimeout; {
	case seconds == nil:
		return defaultStopTimeout
	case *seconds < 0: // the engine waits forever
		return longest * time.Second
	default:
		return time.Duration(min(*seconds, longest)) * time.Second
	}
}
