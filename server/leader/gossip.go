package leader

import (
	"strings"

	"consul.internal/gossip"
	"consul.internal/internal/version"
	"consul.internal/lan"
)

// MembersOf converts the members of the LAN pool to the form that a Reconciler uses.
func MembersOf(members []lan.Member) []Member {
	out := make([]Member, 0, len(members))
	for _, m := range members {
		lm := Member{ID: m.ID, Name: m.Name, Address: m.Addr.String(), Port: int(m.Port), Restart: m.Tags[lan.TagRestart]}
		lm.Since = m.Since
		lm.Pings, lm.Unsupported = m.Tags[lan.TagPings] != "", version.IsUnsupported(m.Tags["build"])
		lm.ReportsHealth = version.IsRelease9OrLater(m.Tags["build"])
		switch m.Status {
		case gossip.StatusAlive:
			lm.Status = Alive
		case gossip.StatusFailed:
			lm.Status = Failed
		case gossip.StatusLeaving:
			lm.Status = Leaving
		default:
			lm.Status = Left
		}
		if sv := m.Server; sv != nil {
			lm.Server = &ServerInfo{
				Port: int(sv.Addr.Port()), NonVoter: sv.NonVoter, Version: versionOf(sv.Build), Cluster: sv.Cluster,
			}
		}
		out = append(out, lm)
	}
	return out
}

// versionOf returns the version part of a "version:revision" build string.
func versionOf(build string) string {
	version, _, _ := strings.Cut(build, ":")
	return version
}
