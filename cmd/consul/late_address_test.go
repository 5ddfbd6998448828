package main

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/configs"
)

func TestStartWaitsForLateAddress(t *testing.T) {
	own, other := netip.MustParseAddr("fd00::2"), netip.MustParseAddr("10.0.0.2")
	for delay, want := range map[time.Duration]netip.Addr{lateAddressWait / 2: own, 2 * lateAddressWait: other} {
		synctest.Test(t, func(t *testing.T) {
			dir, addrs := t.TempDir(), []netip.Addr{own}
			load := func() (*configs.Settings, []string, error) {
				return configs.Load([]string{"-data-dir=" + dir, "-node=a", "-bind={{ First }}"}, configs.Host{
					Interfaces: func() ([]configs.Interface, error) { return []configs.Interface{{Name: "eth0", Addrs: addrs}}, nil },
					Expand:     func(string) (string, error) { return addrs[0].String(), nil },
				})
			}
			if settings, _, err := load(); err != nil || settings.SaveAddresses() != nil {
				t.Fatalf("the first start fails: %v", err)
			}
			booted := time.Now()
			settings, warnings, err := loadWithLastAddress(func() (*configs.Settings, []string, error) {
				if addrs = []netip.Addr{other}; time.Since(booted) >= delay {
					addrs = append(addrs, own)
				}
				return load()
			})
			if err != nil {
				t.Fatal(err)
			}
			warned := slices.ContainsFunc(warnings, func(w string) bool { return strings.Contains(w, "no longer has the address fd00::2") })
			if got := settings.Addresses.Bind; got != want || warned != (want == other) {
				t.Errorf("with its address %v late, the agent takes %s and warns %q; want %s", delay, got, warnings, want)
			}
		})
	}
}
