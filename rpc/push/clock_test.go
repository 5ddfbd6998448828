package push

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSenderClock(t *testing.T) {
	type write struct{ sent, read, delay int64 } // in milliseconds, each side by its own clock
	for name, writes := range map[string][]write{
		"a steady path":      {{1000, 1000, 0}, {2000, 2000, 0}},
		"a stall":            {{1000, 2500, 1500}, {2000, 2500, 500}, {3000, 3000, 0}},
		"a slow handshake":   {{1000, 700, 0}, {2000, 1900, 200}},
		"a stamp that wraps": {{1<<16 - 500, 1<<16 + 200, 700}, {1<<16 + 500, 1<<16 + 500, 0}},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newSenderClock(0)
			for _, w := range writes {
				time.Sleep(time.Duration(w.read)*time.Millisecond - time.Since(c.began))
				c.note([]byte{byte(w.sent >> 8), byte(w.sent)})
				if got := c.delay().Milliseconds(); got != w.delay {
					t.Errorf("%s: the write %+v has the delay %d ms", name, w, got)
				}
			}
		})
	}
}

// TestProbeTellsQueueFromClock has stamps that are late for a minute.
func TestProbeTellsQueueFromClock(t *testing.T) {
	const roundTrip = 80 * time.Millisecond
	for name, tt := range map[string]struct{ queue, paused time.Duration }{
		"a steady path": {}, "a queue": {queue: 3 * time.Second}, "a paused sender": {paused: time.Second}, "both": {time.Second, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, probes := newSenderClock(roundTrip), 0
			note := func() bool {
				sent := stampSince(c.began.Add(tt.queue + tt.paused))
				return c.note([]byte{byte(sent >> 8), byte(sent)})
			}
			for range 60 {
				if time.Sleep(time.Second); note() {
					probes++
					time.Sleep(roundTrip + tt.queue)
					note()
					c.answered()
				}
			}
			if got := c.delay(); got != tt.queue {
				t.Errorf("%s: the delay is %v, want %v", name, got, tt.queue)
			}
			if want := int(tt.paused / time.Second); tt.queue == 0 && probes != want {
				t.Errorf("%s: %d probes, want %d", name, probes, want)
			}
		})
	}
}
