package steered

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"consul.internal/model/catalog"
	"consul.internal/steer"
)

// This file expresses the shares of the steered port as weights. Weights also compare across names, as when two services feed one
// service of Traefik, so they stay as registered wherever that gives the shares.

const (
	// weightTag ends the tag with which a service asks for its weight. The agent never adds the tag, because it knows neither
	// Traefik's prefix nor Traefik's name for the service.
	weightTag = ".loadbalancer.server.weight=1"
	// smallWeight is the largest weight that HAProxy accepts.
	smallWeight = 256
	// noise is the relative difference up to which two floating-point results count as equal.
	noise = 1e-9
)

// applyWeights writes the shares of entries into their weights, and unequal shares also into their weight tags. It reports false if
// a rule asks for shares that weight tags keep from Traefik.
func applyWeights(entries []Entry) (ok bool) {
	if len(entries) == 0 {
		return true
	}
	shares, weights := make([]float64, len(entries)), make([]int, len(entries))
	for n, e := range entries {
		shares[n], weights[n] = e.Share, e.Weight()
	}
	equal := slices.Max(shares)-slices.Min(shares) <= noise*slices.Max(shares)
	if equal && slices.Min(weights) == slices.Max(weights) {
		return true
	}
	registered := deviation(weights, shares) <= noise
	if !registered || slices.Max(weights) > smallWeight {
		weights = smallWeights(shares)
	}
	for n, e := range entries {
		if w := weights[n]; e.Weight() != w || e.Service.Weights.Passing != w {
			e.edit().Weights = catalog.Weights{Passing: max(w, 1), Warning: w} // nginx refuses the weight 0
		}
	}
	return fillWeightTags(entries, weights) || registered || equal
}

// smallWeights returns the whole numbers up to smallWeight that come closest to the ratio of shares, and the smallest of these.
// It goes higher only if the least share would otherwise get less than 1. For example, 90:10 becomes 9:1, and 99.9:0.1 becomes 999:1.
func smallWeights(shares []float64) (best []int) {
	largest, spread := slices.Max(shares), 1.0
	for _, s := range shares {
		if s > 0 {
			spread = max(spread, largest/s)
		}
	}
	first, least := int(math.Round(min(spread*(1+noise), steer.MaxWeight))), math.Inf(1)
	weights := make([]int, len(shares))
	for top := first; top <= max(first, smallWeight) && least > noise; top++ {
		for n, s := range shares {
			if s > 0 {
				weights[n] = max(1, int(math.Round(s/largest*float64(top)*(1+noise))))
			}
		}
		if d := deviation(weights, shares); d < least-noise {
			best, least = slices.Clone(weights), d
		}
	}
	return best
}

// deviation returns the largest relative error of weights against the ratio of shares.
func deviation(weights []int, shares []float64) (worst float64) {
	scale := float64(max(1, slices.Max(weights))) / slices.Max(shares)
	for n, s := range shares {
		if s > 0 {
			worst = max(worst, math.Abs(float64(weights[n])/(s*scale)-1))
		}
	}
	return worst
}

// fillWeightTags writes each instance's weight into its weight tag. If an instance lacks the tag, Traefik's weight for it would not
// fit the others, so all tags stay as they are. The result is false if only some instances lack it.
func fillWeightTags(entries []Entry, weights []int) bool {
	isWeight := func(tag string) bool { return strings.HasSuffix(strings.ToLower(tag), weightTag) }
	asks := func(e Entry) bool { return slices.ContainsFunc(e.Service.Tags, isWeight) }
	if slices.ContainsFunc(entries, func(e Entry) bool { return !asks(e) }) {
		return !slices.ContainsFunc(entries, asks)
	}
	for n, e := range entries {
		tags := slices.Clone(e.Service.Tags)
		for at, tag := range tags {
			if isWeight(tag) {
				tags[at] = strings.TrimSuffix(tag, "1") + strconv.Itoa(weights[n])
			}
		}
		e.edit().Tags = tags
	}
	return true
}
