package datacenters

import (
	"time"

	"consul.internal/view"
)

// cacheable returns the view of a datacenter, or nil if its answers cannot be cached.
func (w *Views) cacheable(dc string) view.Cacheable {
	if w.own(dc) {
		p, _ := w.deps.Own.(view.Cacheable)
		return p
	}
	if r := (*w.mirrors.Load())[dc]; r != nil {
		return r.mirror
	}
	return nil
}

func (w *Views) Validity(dc string) view.Validity {
	p := w.cacheable(dc)
	if p == nil {
		return view.Validity{}
	}
	v := p.Validity("")
	if !w.own(dc) {
		v.MaxStale = time.Duration(w.maxStale.Load())
	}
	return v
}

func (w *Views) Lacks(dc string, k view.Kind, name []byte) bool {
	p := w.cacheable(dc)
	return p != nil && p.Lacks("", k, name)
}

func (w *Views) OnChange(changed func(dc string, s view.Subject)) {
	if p := w.cacheable(""); p != nil {
		p.OnChange(changed)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.listeners = append(w.listeners, changed)
	for dc, r := range *w.mirrors.Load() {
		r.mirror.OnChange(func(_ string, s view.Subject) { changed(dc, s) })
	}
}
