package authdns

import (
	"cmp"
	"context"
	"sync"

	"consul.internal/model/catalog"
	"consul.internal/view"
)

// PinnedSource is a Source that caches its first result for each service, so that all lookups for one explanation see the same catalog
// data.
type PinnedSource struct {
	Source
	Datacenter string // name of the local datacenter

	mu       sync.Mutex
	services map[catalog.Target]pin
}

type pin struct {
	service *view.Service
	state   view.State
	err     error
}

func (p *PinnedSource) key(dc, name string) catalog.Target {
	return catalog.Target{Datacenter: catalog.Fold(cmp.Or(dc, p.Datacenter)), Service: catalog.Fold(name)}
}

func (p *PinnedSource) Service(ctx context.Context, dc, name string) (*view.Service, view.State, error) {
	key := p.key(dc, name)
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, known := p.services[key]; !known {
		p.mu.Unlock()
		svc, st, err := p.Source.Service(ctx, dc, name)
		p.mu.Lock()
		if p.services == nil {
			p.services = map[catalog.Target]pin{}
		}
		if _, known := p.services[key]; !known {
			p.services[key] = pin{svc, st, err}
		}
	}
	v := p.services[key]
	return v.service, v.state, v.err
}

// Found returns the cached result of an earlier Service call, or nil.
func (p *PinnedSource) Found(dc, name string) *view.Service {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.services[p.key(dc, name)].service
}
