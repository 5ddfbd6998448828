package server

import (
	"slices"
	"time"

	"consul.internal/internal/metrics"
	"consul.internal/model/condition"
)

// maxLabeled limits the datacenters that get their own metric series. At five gauges each, that many datacenters fill a third of
// the registry.
const maxLabeled = 256

// federationGauges publishes the overview of the federation.
type federationGauges struct {
	r       *metrics.Registry
	labeled map[string]bool // the datacenters that have series
}

func (g *federationGauges) publish(o *condition.Overview) {
	states := map[condition.State]int{
		condition.StateOK: 0, condition.StateStale: 0, condition.StateLost: 0, condition.StateRecovering: 0,
	}
	remote := map[string]condition.Datacenter{}
	g.label(o.Primary)
	for _, dc := range o.Datacenters[1:] {
		states[dc.State]++
		remote[dc.Datacenter] = dc
		g.label(dc.Datacenter)
	}
	for state, n := range states {
		g.r.Gauge(metrics.FederationDatacenters, metrics.Label{Name: "state", Value: string(state)}).Set(float64(n))
	}
	up := 0
	for _, l := range o.Links {
		if l.Up {
			up++
		}
	}
	g.r.Gauge(metrics.FederationLinks, metrics.Label{Name: "state", Value: "up"}).Set(float64(up))
	g.r.Gauge(metrics.FederationLinks, metrics.Label{Name: "state", Value: "down"}).Set(float64(len(o.Links) - up))
	g.r.Gauge(metrics.FederationProblems).Set(float64(len(o.Problems)))
	paths := []condition.Path{ // the index is the gauge's value
		condition.PathNone, condition.PathDirect, condition.PathLink, condition.PathRelayed, condition.PathForwarded,
	}
	for name := range g.labeled {
		dc, known := remote[name]
		set := func(metric string, present bool, value float64) {
			if gauge := g.r.Gauge(metric, metrics.Label{Name: "datacenter", Value: name}); present {
				gauge.Set(value)
			} else {
				gauge.Unset()
			}
		}
		current := 0.0
		if dc.State.Current() {
			current = 1
		}
		set(metrics.FederationPrimary, name == o.Primary, 1)
		set(metrics.FederationUp, known, current)
		set(metrics.FederationPath, known, float64(slices.Index(paths, dc.Path)))
		set(metrics.FederationRTT, dc.RTT != nil, seconds(dc.RTT))
		set(metrics.FederationNamesAge, dc.NamesAge != nil, seconds(dc.NamesAge))
		if !known && name != o.Primary {
			delete(g.labeled, name)
		}
	}
}

// label enables the per-datacenter series for dc, unless maxLabeled is reached.
func (g *federationGauges) label(dc string) {
	if len(g.labeled) < maxLabeled {
		g.labeled[dc] = true
	}
}

func seconds(d *time.Duration) float64 {
	if d == nil {
		return 0
	}
	return d.Seconds()
}
