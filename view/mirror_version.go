package view

import (
	"reflect"
	"slices"

	"consul.internal/model/catalog"
)

// The output of many checks changes at every run, and no answer depends on it. Such a change keeps the version of a value, so that a
// Storage need not write it. A saved instance keeps its output together with its ModifyIndex. After a restart, Service.sum therefore
// differs from the server's, and the server sends the present output.

// sameButOutput reports whether c and o differ at most in the output of checks.
func (c content) sameButOutput(o content) bool {
	switch {
	case c.service != nil && o.service != nil:
		return c.service.Rules == o.service.Rules && slices.EqualFunc(c.service.Instances, o.service.Instances, SameButOutput)
	case c.address != nil && o.address != nil:
		return slices.Equal(c.address.Nodes, o.address.Nodes) && slices.EqualFunc(c.address.Services, o.address.Services, SameButOutput)
	}
	return c == o
}

// SameButOutput reports whether two instances differ at most in the output and the ModifyIndex of their checks.
func SameButOutput(a, b *catalog.Instance) bool {
	if a == b {
		return true
	}
	x, y := *a, *b
	x.Checks, y.Checks = nil, nil
	return reflect.DeepEqual(x, y) && slices.EqualFunc(a.Checks, b.Checks, func(c, d *catalog.Check) bool {
		same := *d
		same.Output, same.ModifyIndex = c.Output, c.ModifyIndex
		return reflect.DeepEqual(c, &same)
	})
}
