//go:build linux

package main

import (
	"fmt"
	"os"
	"strings"
	"time"
)

// steal has for each core the time for which the host of a virtual machine has kept it from running.
type steal map[string]time.Duration

func readSteal() (steal, error) {
	stat, err := os.ReadFile("/proc/stat")
	return parseSteal(string(stat)), err
}

func parseSteal(stat string) steal {
	const tick = 10 * time.Millisecond // USER_HZ is 100 on Linux
	cores := steal{}
	for line := range strings.Lines(stat) {
		var name string
		var other, ticks time.Duration
		_, err := fmt.Sscan(line, &name, &other, &other, &other, &other, &other, &other, &other, &ticks)
		if err == nil && strings.HasPrefix(name, "cpu") && name != "cpu" {
			cores[name] = ticks * tick
		}
	}
	return cores
}

// since returns the most that one core has lost since before.
func (s steal) since(before steal) (most time.Duration) {
	for core, stolen := range s {
		most = max(most, stolen-before[core])
	}
	return most
}

// discount moves the late answers of a round to Stolen, if all of them were late by less than the host has taken from one core.
func (t *tally) discount(stolen time.Duration) {
	if t.Max-stolen <= lateLimit {
		t.Late, t.Stolen = 0, t.Late
	}
}
