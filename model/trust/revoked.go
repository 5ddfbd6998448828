package trust

import (
	"slices"
	"strings"
	"time"
)

// RevokedServers returns the WAN pool names of the revoked servers, sorted and in lower case. It leaves out a name that
// another server has taken since.
func (l *Ledger) RevokedServers() (names []string) {
	inUse := map[string]bool{}
	for _, m := range l.Servers {
		name := strings.ToLower(m.Name + "." + m.Site.Datacenter)
		inUse[name] = inUse[name] || !l.IsRevoked(m)
	}
	for name, used := range inUse {
		if !used {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// IsRevokedServer reports whether RevokedServers lists the server with the given node name.
func (l *Ledger) IsRevokedServer(datacenter, name string) (revoked bool) {
	for _, m := range l.Servers {
		if !strings.EqualFold(m.Name, name) || !strings.EqualFold(m.Site.Datacenter, datacenter) {
			continue
		}
		if revoked = l.IsRevoked(m); !revoked {
			break
		}
	}
	return revoked
}

// PoolServer is a member of the WAN pool.
type PoolServer struct {
	Datacenter, Name string
	Epoch            *Epoch // nil if the server announces none, or is known only from disk
	Alive            bool
}

// Refuses reports whether a member of the WAN pool is revoked, or was replaced by a rebuild. Its name is not enough, because the new
// server may have the same one, and the snapshot may not know it.
func (l *Ledger) Refuses(s PoolServer) bool {
	var epoch Epoch
	recorded := false
	for _, m := range l.Servers {
		if _, revoked := l.RevokedSites[m.Site.ID]; !revoked && strings.EqualFold(m.Site.Datacenter, s.Datacenter) {
			epoch, recorded = max(epoch, m.Epoch), recorded || strings.EqualFold(m.Name, s.Name)
		}
	}
	switch {
	case l.IsRevokedServer(s.Datacenter, s.Name):
		return true
	case s.Epoch != nil:
		return *s.Epoch < epoch
	}
	return epoch > 0 && !recorded && !s.Alive // a live server may be newer than this ledger
}

// SiteRevocations returns for each datacenter name when a site of that name was last revoked.
func (l *Ledger) SiteRevocations() map[string]time.Time {
	latest := map[string]time.Time{}
	for _, m := range l.Servers {
		if at := l.RevokedSites[m.Site.ID]; at.After(latest[m.Site.Datacenter]) {
			latest[m.Site.Datacenter] = at
		}
	}
	return latest
}
