package authdns

import (
	"context"

	"consul.internal/steer"
	"consul.internal/view"
)

// Chooser picks the instances for a service name as a Zone does, but builds no records.
type Chooser struct{ z *Zone }

// ServiceLookup is like Source.Service.
type ServiceLookup func(ctx context.Context, datacenter, name string) (*view.Service, view.State, error)

// onlyServices is a Source for query.choose, which calls no method other than Service.
type onlyServices struct {
	Source
	lookUp ServiceLookup
}

func (s onlyServices) Service(ctx context.Context, datacenter, name string) (*view.Service, view.State, error) {
	return s.lookUp(ctx, datacenter, name)
}

func NewChooser(opt Options, lookUp ServiceLookup) Chooser {
	return Chooser{New(opt, onlyServices{lookUp: lookUp}, func(int, func(i, j int)) {})}
}

// Parse is like Zone.Parse.
func (c Chooser) Parse(name string) Name { return c.z.Parse(name) }

// Choose divides the traffic among the instances of a name whose Kind is Service.
func (c Chooser) Choose(ctx context.Context, name Name) steer.Choice {
	choice, _ := query{z: c.z, ctx: ctx, remoteCtx: ctx, name: name}.choose()
	return choice
}
