package model

import (
	"iter"
	"math"
	"slices"
	"sort"
	"time"
)

const (
	always = time.Duration(math.MinInt64 / 2) // earlier than any event
	never  = time.Duration(math.MaxInt64 / 2) // later than any event
)

// span is a value that holds from a moment until the next span begins.
type span[V any] struct {
	from, to time.Duration
	value    V
}

// series is a value over time. It has the zero value until the first change.
type series[V any] []span[V]

func newSeries[V any]() series[V] { return series[V]{{from: always, to: never}} }

// put changes the value at a time, unless it is the same.
func (s *series[V]) put(at time.Duration, v V, same func(a, b V) bool) {
	last := &(*s)[len(*s)-1]
	if !same(last.value, v) {
		last.to = at
		*s = append(*s, span[V]{at, never, v})
	}
}

func equal[V comparable](a, b V) bool { return a == b }

func (s series[V]) index(at time.Duration) int {
	return sort.Search(len(s), func(i int) bool { return s[i].to > at })
}

func (s series[V]) at(at time.Duration) span[V] { return s[s.index(at)] }

// between returns the spans that touch the time from from to to.
func (s series[V]) between(from, to time.Duration) series[V] {
	if from > to {
		return nil
	}
	return s[s.index(from-1) : s.index(to)+1]
}

// before yields the spans that began by a time, latest first. The first one ends at that time.
func (s series[V]) before(at time.Duration) iter.Seq[span[V]] {
	return func(yield func(span[V]) bool) {
		for _, sp := range slices.Backward(s[:s.index(at)+1]) {
			sp.to = min(sp.to, at)
			if !yield(sp) {
				return
			}
		}
	}
}

func (s series[V]) some(from, to time.Duration, is func(V) bool) bool {
	return slices.ContainsFunc(s.between(from, to), func(sp span[V]) bool { return is(sp.value) })
}

// holds reports whether the series has one value for the whole time from from to to.
func holds[V comparable](s series[V], v V, from, to time.Duration) bool {
	return !s.some(from, to, func(other V) bool { return other != v })
}
