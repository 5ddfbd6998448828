package proxy

import (
	"time"

	"go.uber.org/zap"
)

// assess records whether a sidecar has its certificate and intentions. If either has been missing for Config.Wait, assess closes
// the sidecar's inbound port. The sidecar's check then turns critical, and peers fail over to another instance without waiting.
func (p *Proxy) assess(s *sidecar, err error) {
	p.setup.Lock()
	defer p.setup.Unlock()
	if p.sidecars[s.service.ID] != s {
		return
	}
	switch {
	case err == nil:
		s.lackingSince = time.Time{}
		if s.unfit {
			s.unfit = false
			p.deps.Log.Info("a sidecar has its certificate and intentions again, and opens its port", zap.String("service", s.name))
			for _, l := range s.listeners {
				p.listen(l)
			}
		}
	case s.lackingSince.IsZero():
		s.lackingSince = time.Now()
	case !s.unfit && time.Since(s.lackingSince) >= p.cfg.Wait:
		s.unfit = true
		p.deps.Log.Error("a sidecar cannot accept connections, and closes its port so that its check fails",
			zap.String("service", s.name), zap.Error(err))
		s.closeListeners(func(l *listener) bool { return l.role != Inbound })
	}
}
