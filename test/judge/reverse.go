package judge

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"

	"github.com/miekg/dns"

	"consul.internal/test/judge/model"
)

// This file has the reverse names of a node that comes, moves and goes.

// reverseName returns the reverse name of one of the last three addresses of passingNode, or nil if it has had none.
func (w *world) reverseName(random *rand.Rand, dc model.Datacenter) *model.Name {
	w.mu.Lock()
	defer w.mu.Unlock()
	var recent []netip.Addr
	for _, c := range slices.Backward(w.record.Catalogs[dc]) {
		if addr, ok := c.Nodes[passingNode]; ok && !slices.Contains(recent, addr) {
			recent = append(recent, addr)
		}
		if len(recent) == 3 {
			break
		}
	}
	if len(recent) == 0 {
		return nil
	}
	addr := pick(random, recent)
	text, _ := dns.ReverseAddr(addr.String()) // the address is valid
	return &model.Name{Text: text, Form: "reverse", Targets: []model.Target{{DC: dc, Node: passingNode, At: addr}}}
}

// readPTR fills in the asked address if the reply points to its node. The recursor's answers have no PTR records.
func readPTR(reply *dns.Msg, a *model.Answer) error {
	target := a.Name.Targets[0]
	for _, rr := range reply.Answer {
		ptr, ok := rr.(*dns.PTR)
		if !ok {
			continue
		}
		if ptr.Ptr != fmt.Sprintf("%s.node.%s.consul.", target.Node, target.DC) {
			return fmt.Errorf("unexpected record %v", rr)
		}
		a.Addrs = append(a.Addrs, target.At)
	}
	return nil
}
