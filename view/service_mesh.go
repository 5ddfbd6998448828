package view

import (
	"cmp"
	"context"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
)

// A KindEndpoints subscription carries a Service that is named after the destination service. Its instances are proxies and
// mesh-native instances, which keep their registered names.

// EndpointsSubject returns the Subject for the mesh endpoints of a service.
func EndpointsSubject(service string) Subject { return Subject{KindEndpoints, catalog.Fold(service)} }

// endpointsOf returns the KindEndpoints Subject that lists i. It reports false if i is not a mesh endpoint.
func endpointsOf(i *catalog.Instance) (Subject, bool) {
	s := EndpointsSubject(i.Service.MeshService())
	return s, s.Name != ""
}

// NewEndpoints builds a standalone Service of mesh endpoints, outside any Directory or Mirror. mesh may be nil.
func NewEndpoints(service string, instances []*catalog.Instance, mesh *changefeed.Mesh) *Service {
	return &Service{Name: service, Instances: instances, Rules: newMeshRules(mesh), endpoints: true}
}

// newMeshRules compiles the resolver in m. It returns nil if m is nil.
func newMeshRules(m *changefeed.Mesh) *Rules {
	if m == nil {
		return nil
	}
	r := NewRules(cmp.Or(m.Resolver, &catalog.Resolver{Service: m.Service}))
	r.Mesh = m
	return r
}

// Mesh returns the mesh routing settings for these endpoints, or nil. The receiver may be nil.
func (s *Service) Mesh() *changefeed.Mesh {
	if s == nil || s.Rules == nil {
		return nil
	}
	return s.Rules.Mesh
}

// Endpoints looks up the mesh endpoints of a service. An empty datacenter means the local one.
func (l *Local) Endpoints(_ context.Context, datacenter, service string) (*Service, State, error) {
	return answer(l, datacenter, l.dir.service, EndpointsSubject(service), (*Filter).service)
}

// Endpoints looks up the mesh endpoints of a service, subscribing to them if necessary.
func (m *Mirror) Endpoints(ctx context.Context, datacenter, service string) (*Service, State, error) {
	c, st, err := m.find(ctx, datacenter, EndpointsSubject(service))
	return c.service, st, err
}

// endpoints returns the part of a service's endpoints that may be read, or nil.
func (f *Filter) endpoints(s *Service) *Service {
	if !f.Service(s.Name) {
		return nil
	}
	out := *s
	out.Instances = nil
	for _, i := range s.Instances {
		if f.instance(i) {
			out.Instances = append(out.Instances, i)
		}
	}
	if out.absent() {
		return nil
	}
	return &out
}
