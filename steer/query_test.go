package steer

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"consul.internal/model/catalog"
)

func TestDrawOrdersByWeightAndWarmth(t *testing.T) {
	now := time.Unix(1000, 0)
	var site Site
	for _, weight := range []int{7, 2, 2} {
		site.Instances = append(site.Instances, &catalog.Instance{
			Node: new(catalog.Node), Service: &catalog.Service{Weights: catalog.Weights{Passing: weight}},
		})
	}
	site.Instances[2].HealthySince = now.Add(-29 * time.Second).UnixMilli()
	c := Candidates{Policy: QueryPolicy(&catalog.Policy{Weighted: true, Warmup: time.Minute}), Sites: []Site{site}}
	r, first := rand.New(rand.NewPCG(1, 2)), map[*catalog.Instance]float64{}
	for range 10000 {
		_, drawn := c.Draw(Client{}, now, r.Float64)
		if first[drawn[0]] += 1.0 / 10000; len(drawn) != 3 {
			t.Fatalf("%d instances", len(drawn))
		}
	}
	for n, want := range []float64{0.7, 0.2, 0.1} {
		if got := first[site.Instances[n]]; math.Abs(got-want) > 0.02 {
			t.Errorf("instance %d comes first in %.3f of the draws, want %.1f", n, got, want)
		}
	}
}
