package view

import "consul.internal/model/catalog"

// Service mesh data is stored as pseudo-services under derived names (see catalog.Derived).
// Their instances keep the names that they were registered with.

// Mesh returns the mesh data stored under a derived name, or nil. The receiver may be nil.
func (s *Service) Mesh() *catalog.Mesh {
	if s == nil || s.Rules == nil {
		return nil
	}
	return s.Rules.Mesh
}

// NewService returns a standalone Service that belongs to no view. The resolver r may be nil.
func NewService(name string, instances []*catalog.Instance, r *catalog.Resolver) *Service {
	return &Service{Name: name, Instances: instances, Rules: newRules(r)}
}

// endpointsOf returns the case-folded catalog.Endpoints name under which i is listed, or "" if
// i is not a mesh endpoint.
func endpointsOf(i *catalog.Instance) string {
	if to := i.Service.MeshService(); to != "" {
		return catalog.Endpoints.Of(catalog.Fold(to))
	}
	return ""
}

// IsPolicy reports whether s is a derived name of kind catalog.Policy.
func (s Subject) IsPolicy() bool {
	_, ok := catalog.Policy.Cut(s.Name)
	return ok && s.Kind == KindService
}

// derived returns the part of a derived name that may be read, or nil.
func (f *Filter) derived(s *Service) *Service {
	if service, ok := catalog.Policy.Cut(s.Name); ok {
		return f.policy(service, s)
	}
	service, ok := catalog.Endpoints.Cut(s.Name)
	if !ok && s.Mesh() != nil {
		service = s.Mesh().Service
	}
	switch {
	case f.allowsAll():
		return s
	case !f.Service(service):
		return nil
	}
	out := &Service{Name: s.Name, Rules: s.Rules, Index: s.Index}
	for _, i := range s.Instances {
		if f.instance(i) {
			out.Instances = append(out.Instances, i)
		}
	}
	if out.absent() {
		return nil
	}
	return out
}

// policy returns nil if the token may not read the service's intentions. Otherwise it returns s,
// adding the default ACL policy to the wildcard entry because that setting is not replicated.
func (f *Filter) policy(service string, s *Service) *Service {
	switch {
	case f.Intentions != nil && !f.Intentions(service):
		return nil
	case service != catalog.AllServices || !f.DefaultDeny || s.Mesh() == nil:
		return s
	}
	mesh := *s.Mesh()
	mesh.ACLDeny = true
	return &Service{Name: s.Name, Index: s.Index, Rules: &Rules{Resolver: &catalog.Resolver{Service: s.Name, Mesh: &mesh}}}
}
