package gossip

import (
	"testing"

	"github.com/hashicorp/memberlist"
	"go.uber.org/zap"
)

// TestTwinThatIsAlwaysHeardLate has a node that hears of another address only in the exchange after its own announcement.
func TestTwinThatIsAlwaysHeardLate(t *testing.T) {
	for name, c := range map[string]struct {
		starts []int64
		want   int
	}{
		"a twin announces itself again and again": {[]int64{10, 20, 30, 40}, 1},
		"gossip repeats an earlier run":           {[]int64{10, 20, 10, 20, 10, 20, 20}, 0},
	} {
		cfg := DefaultLAN()
		cfg.Name, cfg.NodeID = "me", id(0)
		node := func(host byte, start int64) *memberlist.Node {
			meta := pack(tagMagic, map[string]string{tagID: cfg.NodeID, tagStart: formatStart(start)})
			return &memberlist.Node{Name: cfg.Name, Addr: []byte{10, 0, 0, host}, Port: 8301, Meta: meta}
		}
		p := &Pool{filter: newMemberFilter(cfg, checkDC, zap.NewNop())}
		for _, start := range c.starts {
			p.filter.NotifyConflict(node(1, start+15), node(2, start))
		}
		if got := p.Twins(); len(got) != c.want {
			t.Errorf("%s: Twins() = %v, want %d", name, got, c.want)
		}
	}
}
