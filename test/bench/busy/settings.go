//go:build linux

package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A setting describes the clusters on which loads are measured.
type setting struct {
	name, about  string
	servers      int
	cores        string  // the argument of taskset for the agents and NSD
	secured      bool    // ACLs, TLS, HTTPS and the usual socket buffer
	quota        bool    // the server may use one core's worth of CPU
	formerClient bool    // the client agent runs the former binary in both clusters
	costs        bool    // measures the costs instead of DNS under load
	ratio        float64 // the goal for the 99th percentile, in multiples of NSD's; 0 means no goal
	// usual names the loads that run unless -loads is given; nil means all. All loads in all settings would take too long.
	usual []string
}

func allSettings() []setting {
	return []setting{
		{name: "two-cores", about: "three servers on two cores", servers: 3, cores: "0,1", ratio: 3},
		{
			name: "one-core", about: "one server; all agents and NSD share one core", servers: 1, cores: "0", ratio: 4,
			usual: []string{"list64", "watch64", "catalog200", "wake2000", "relay64", "https1000", "kv-scans", "restore"},
		},
		{
			name: "secured", about: "three servers with ACLs, TLS, HTTPS and socket buffers of 208 KiB",
			servers: 3, cores: "0,1", secured: true, ratio: 3,
			usual: []string{"list200", "watch64", "catalog200", "relay64", "https1000", "kv-scans", "ui", "steered"},
		},
		{
			name: "quota", about: "one server with a CPU quota of one core", servers: 1, cores: "0,1", quota: true,
			usual: []string{"list32", "watch64"},
		},
		{
			name: "former-client", about: "three servers, and a client agent of the former binary",
			servers: 3, cores: "0,1", formerClient: true, ratio: 3,
			usual: []string{"relay64", "relay200", "relay-wake2000"},
		},
		{name: "costs", about: "one server; CPU, rates and memory without the prober", servers: 1, cores: "0,1", costs: true},
	}
}

// A plan is a setting with what is measured in it.
type plan struct {
	setting
	loads    []load
	costRows []cost
}

// choose returns the plans that -settings and -loads select.
func choose(o options) ([]plan, error) {
	settings, loads := splitNames(o.settings), splitNames(o.loads)
	for _, name := range settings {
		if !slices.ContainsFunc(allSettings(), func(s setting) bool { return s.name == name }) {
			return nil, fmt.Errorf("there is no setting %q; see -list", name)
		}
	}
	for _, name := range loads {
		isLoad := slices.ContainsFunc(allLoads(), func(l load) bool { return l.name == name })
		isCost := slices.ContainsFunc(allCosts(), func(c cost) bool { return c.name == name })
		if !isLoad && !isCost && name != "all" {
			return nil, fmt.Errorf("there is no load %q; see -list", name)
		}
	}
	var plans []plan
	for _, s := range allSettings() {
		unwanted := len(settings) > 0 && !slices.Contains(settings, s.name)
		if unwanted || (s.formerClient && o.former == "") {
			continue
		}
		if p := s.plan(loads); len(p.loads)+len(p.costRows) > 0 {
			plans = append(plans, p)
		}
	}
	if len(plans) == 0 {
		return nil, errors.New("these settings have none of these loads, or need -former; see -list")
	}
	return plans, nil
}

// plan returns the setting with the named loads, or with its usual ones if there are no names.
func (s setting) plan(names []string) plan {
	if len(names) == 0 {
		names = s.usual
	}
	all := len(names) == 0 || slices.Contains(names, "all")
	if s.costs {
		return plan{setting: s, costRows: slices.DeleteFunc(allCosts(), func(c cost) bool { return !all && !slices.Contains(names, c.name) })}
	}
	return plan{setting: s, loads: slices.DeleteFunc(allLoads(), func(l load) bool {
		return (!all && !slices.Contains(names, l.name)) || (len(names) == 0 && l.extra)
	})}
}

func splitNames(list string) []string {
	return strings.Fields(strings.ReplaceAll(list, ",", " "))
}

// describe prints the settings, loads and costs.
func describe() {
	fmt.Println("Settings:")
	for _, s := range allSettings() {
		fmt.Printf("  %-15s %s\n", s.name, s.about)
		if s.usual != nil {
			fmt.Printf("  %-15s usual loads: %s\n", "", strings.Join(s.usual, ", "))
		}
	}
	fmt.Println("Loads:")
	for _, l := range allLoads() {
		fmt.Printf("  %-15s %s\n", l.name, l.about)
	}
	fmt.Println("Costs:")
	for _, c := range allCosts() {
		fmt.Printf("  %-15s %s\n", c.name, c.about)
	}
}
