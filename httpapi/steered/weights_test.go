package steered

import (
	"fmt"
	"slices"
	"testing"

	"consul.internal/model/catalog"
)

func TestApplyWeights(t *testing.T) {
	for name, tt := range map[string]struct {
		shares                    []float64
		registered, weights, tags []int
	}{
		"one instance":                  {[]float64{1}, []int{7}, []int{7}, []int{1}},
		"equal shares":                  {[]float64{.5, .5}, []int{1000, 1000}, []int{1000, 1000}, []int{1, 1}},
		"registered weights":            {[]float64{.75, .25}, []int{30, 10}, []int{30, 10}, []int{30, 10}},
		"large registered weights":      {[]float64{.75, .25}, []int{3000, 1000}, []int{3, 1}, []int{3, 1}},
		"a canary":                      {[]float64{.45, .45, .1}, []int{1, 1, 1}, []int{9, 9, 2}, []int{9, 9, 2}},
		"an even split of uneven sizes": {[]float64{.5, .5}, []int{10, 1}, []int{1, 1}, []int{1, 1}},
		"no small exact ratio":          {[]float64{.6667, .3333}, []int{1, 1}, []int{2, 1}, []int{2, 1}},
		"a ratio that needs more":       {[]float64{.999, .001}, []int{1, 1}, []int{999, 1}, []int{999, 1}},
		"a ratio beyond SRV":            {[]float64{1, 1e-7}, []int{1, 1}, []int{65535, 1}, []int{65535, 1}},
	} {
		var entries []Entry
		for n, share := range tt.shares {
			s := &catalog.Service{Tags: []string{"t" + weightTag}, Weights: catalog.Weights{Passing: tt.registered[n], Warning: 1}}
			entries = append(entries, Entry{Instance: &catalog.Instance{Service: s}, Share: share})
		}
		applyWeights(entries)
		for n, e := range entries {
			tags := []string{fmt.Sprint("t.loadbalancer.server.weight=", tt.tags[n])}
			if e.Service.Weights.Passing != tt.weights[n] || !slices.Equal(e.Service.Tags, tags) {
				t.Errorf("%s: instance %d has %d and %v, want %d and %v", name, n, e.Service.Weights.Passing, e.Service.Tags, tt.weights[n], tags)
			}
		}
	}
}

func TestInstanceWithoutShareGetsLeastWeight(t *testing.T) {
	s := &catalog.Service{Weights: catalog.Weights{Passing: 10}}
	warning := &catalog.Instance{Service: s, Checks: []*catalog.Check{{Status: catalog.Warning}}}
	applyWeights([]Entry{{Instance: &catalog.Instance{Service: s}, Share: 1}, {Instance: warning}})
	if got, want := warning.Service.Weights, (catalog.Weights{Passing: 1}); got != want {
		t.Errorf("the weights are %+v, want %+v", got, want)
	}
}
