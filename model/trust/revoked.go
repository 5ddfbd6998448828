package trust

import (
	"slices"
	"strings"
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
