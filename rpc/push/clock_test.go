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
		"a paused sender":    {{1000, 2000, 1000}, {5000, 6000, 1000}, {11000, 12000, 0}},
		"a stamp that wraps": {{1<<16 - 500, 1<<16 + 200, 700}, {1<<16 + 500, 1<<16 + 500, 0}},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newSenderClock()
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
