package steer

import (
	"math"
	"slices"
	"time"

	"consul.internal/model/catalog"
)

// Share is an instance's part of the traffic.
type Share struct {
	Target   *Target
	Instance *catalog.Instance
	Share    float64
	Level    *Level // the first level through which the instance gets traffic
}

// Shares returns the instances that get traffic, ordered by locality level. The shares of a non-empty result add up to 1. If
// weighted is false, instance weights are ignored.
func (c *Choice) Shares(weighted bool) []Share {
	type place struct {
		datacenter string
		instance   *catalog.Instance
	}
	var out []Share
	at := map[place]int{} // legs may have instances in common
	for index := range c.Levels {
		l := &c.Levels[index]
		if l.Share == 0 {
			continue
		}
		t := &c.Targets[l.Target]
		for n, part := range c.parts(l, weighted) {
			p := place{catalog.Fold(t.Datacenter), l.Instances[n]}
			if i, ok := at[p]; ok {
				out[i].Share += l.Share * part
			} else if part > 0 {
				at[p] = len(out)
				out = append(out, Share{t, p.instance, l.Share * part, l})
			}
		}
	}
	return out
}

// parts returns the fraction of l's traffic that each of its instances gets. If all weights are 0, they count as equal.
func (c *Choice) parts(l *Level, weighted bool) []float64 {
	weighted = weighted && slices.ContainsFunc(l.Instances, func(i *catalog.Instance) bool { return i.Weight() > 0 })
	parts, total := make([]float64, len(l.Instances)), 0.0
	for n, i := range l.Instances {
		parts[n] = c.Policy.Warmth(i)
		if weighted {
			parts[n] *= float64(max(0, i.Weight()))
		}
		total += parts[n]
	}
	for n := range parts {
		parts[n] /= total
	}
	return parts
}

// MaxWeight is the SRV weight of the instance with the most traffic. Weights are this large because HAProxy divides them by 256.
const MaxWeight = 1<<16 - 1

// Weights converts traffic shares to SRV weights from 1 to MaxWeight.
func Weights(shares []Share) []int {
	largest := 0.0
	for _, s := range shares {
		largest = max(largest, s.Share)
	}
	out := make([]int, len(shares))
	for i, s := range shares {
		const noise = 1e-6 // floating-point error depends on the order of the instances, and must not affect the rounding
		out[i] = max(1, int(math.Round(s.Share/largest*MaxWeight+noise)))
	}
	return out
}

const (
	// coldest is the fraction of its weight that an instance gets at the start of its warmup.
	coldest = 0.02
	// warmStep is how often an instance's weight grows during warmup. Answers can be cached for that long.
	warmStep = time.Second
)

// Warmth returns the fraction of its weight that an instance has reached in its warmup, in (0, 1]. A HealthySince more than one
// warmup period in the future indicates a wrong clock, and is ignored.
func (p *Policy) Warmth(i *catalog.Instance) float64 {
	if p.Traffic == nil || p.Traffic.Warmup <= 0 || i.HealthySince == 0 {
		return 1
	}
	part := float64(p.stepEnd().Sub(time.UnixMilli(i.HealthySince))) / float64(p.Traffic.Warmup)
	if part < -1 {
		return 1
	}
	return min(1, max(coldest, part))
}

func (p *Policy) stepEnd() time.Time { return p.Now.Truncate(warmStep).Add(warmStep) }
