package authz

import (
	"slices"

	"consul.internal/model/catalog"
	"consul.internal/model/kv"
)

// This file hides the secrets of checks. Call its functions before a ?filter expression runs, which could otherwise test the secrets.
// They copy only what they change, and never modify their arguments.

// Checks returns the checks that the token may read, without the secrets that it may not see.
func (v *Filter) Checks(all []*catalog.Check) []*catalog.Check {
	return replaced(Readable(v, all, v.Check), v.HidesSecretsOf, (*catalog.Check).WithoutSecrets)
}

// Instances returns the instances that the token may read, without the secrets that it may not see.
func (v *Filter) Instances(all []*catalog.Instance) []*catalog.Instance {
	return hideSecrets(Readable(v, all, v.Instance), v.HidesSecretsOf)
}

// Results returns the results of a transaction that the token may read, without the secrets that it may not see.
func (v *Filter) Results(all []kv.Result) []kv.Result {
	hides := func(r kv.Result) bool { return r.Check != nil && v.HidesSecretsOf(r.Check) }
	return replaced(Readable(v, all, v.Result), hides, func(r kv.Result) kv.Result { return kv.Result{Check: r.Check.WithoutSecrets()} })
}

// WithoutSecrets returns instances without the secrets of any check.
func WithoutSecrets(all []*catalog.Instance) []*catalog.Instance {
	return hideSecrets(all, func(c *catalog.Check) bool { return c.Definition.HasSecrets() })
}

func hideSecrets(all []*catalog.Instance, hides func(*catalog.Check) bool) []*catalog.Instance {
	affected := func(i *catalog.Instance) bool { return slices.ContainsFunc(i.Checks, hides) }
	return replaced(all, affected, func(i *catalog.Instance) *catalog.Instance {
		out := *i
		out.Checks = replaced(i.Checks, hides, (*catalog.Check).WithoutSecrets)
		return &out
	})
}

// replaced returns a copy of items in which change has replaced those that match. It returns items itself if nothing matches.
func replaced[T any](items []T, matches func(T) bool, change func(T) T) []T {
	first := slices.IndexFunc(items, matches)
	if first < 0 {
		return items
	}
	out := slices.Clone(items)
	for n := first; n < len(out); n++ {
		if matches(out[n]) {
			out[n] = change(out[n])
		}
	}
	return out
}
