package identity

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func TestSkew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKeeper(t, savedServer(t))
		core, logs := observer.New(zap.WarnLevel)
		k.log = zap.New(core)
		in := func(d time.Duration) int64 { return time.Now().Add(d).Unix() }
		want := func(when, text string) {
			t.Helper()
			status, got := k.Status(), ""
			for _, c := range status.Conditions().Faults() {
				got += c.Text
			}
			if !strings.Contains(got, text) || (got == "") != (text == "") {
				t.Errorf("%s: the faults are %q, want %q", when, got, text)
			}
		}
		k.noteClock("a", 0)
		k.noteClock("a", in(59*time.Minute))
		want("no time, and a small difference", "")
		k.noteClock("a", in(72*time.Hour))
		k.noteClock("a", in(72*time.Hour))
		k.noteClock("b", in(0))
		want("one server is ahead", "clock is 72h0m0s behind that of server a")
		if logs.Len() != 1 || k.exchangeInterval() != skewEvery {
			t.Errorf("the log has %v, and the next exchange is due in %s", logs.All(), k.exchangeInterval())
		}
		k.noteClock("a", in(0))
		want("its clock is corrected", "")
		k.noteClock("a", in(-2*time.Hour))
		want("it is behind", "clock is 2h0m0s ahead of that of server a")
		time.Sleep(2 * skewEvery)
		want("it has not answered since", "")
	})
}
