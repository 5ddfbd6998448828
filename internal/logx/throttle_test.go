package logx

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestThrottle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var throttle Throttle
		if !throttle.Allow(time.Minute) {
			t.Fatal("the first line is suppressed")
		}
		for range 2 {
			for range 59 {
				time.Sleep(time.Second)
				if throttle.Allow(time.Minute) {
					t.Fatal("a second line is allowed within a minute")
				}
			}
			time.Sleep(time.Second)
			if n, ok := throttle.Count(time.Minute); n != 59 || !ok {
				t.Fatalf("after a minute: %d suppressed, allowed %t", n, ok)
			}
		}
	})
}

func TestThrottles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var throttles Throttles[int]
		for range 2 {
			for key := range MaxThrottled + 1 {
				if got := throttles.Allow(key, time.Minute); got != (key < MaxThrottled) {
					t.Fatalf("the first line about key %d: allowed %t", key, got)
				}
				if throttles.Allow(key, time.Minute) {
					t.Fatalf("a second line about key %d is allowed within a minute", key)
				}
			}
			time.Sleep(time.Minute)
		}
	})
}
