package resolver

import (
	"context"
	"strings"
	"time"

	"consul.internal/internal/sleep"
)

// networkdTimeout is how long systemd-networkd gets to decide about a new link.
const networkdTimeout = 2 * time.Second

// networkdWantsLink reports whether one of the files that systemd-networkd has loaded matches the link. It tests this with a trial link.
// A reload is needed only if a file matches, and would also apply the operator's unfinished edits to other links.
func (m *Machine) networkdWantsLink(ctx context.Context) bool {
	if m.addLink(ctx) == nil { // fails if the link exists
		defer func() { _, _ = m.Run(context.WithoutCancel(ctx), "ip", "link", "delete", linkName) }() // the unit can use one that stays
	}
	for deadline := time.Now().Add(networkdTimeout); time.Now().Before(deadline) && sleep.For(ctx, pollEvery); {
		out, _ := m.Run(ctx, "networkctl", "list", "--no-legend", linkName, peerName)
		if strings.Count(out, "unmanaged") == 2 {
			return false
		}
	}
	return true
}

func (m *Machine) addLink(ctx context.Context) error {
	_, err := m.Run(ctx, "ip", "link", "add", linkName, "type", "veth", "peer", "name", peerName)
	return err
}
