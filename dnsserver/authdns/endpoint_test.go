package authdns_test

import (
	"strings"
	"testing"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/model/catalog"
	"consul.internal/view"
)

// addressSlots are the places in which a node or service can have an address. The slot "" is the field Address. Each value ends
// with 1 for a node and with 2 for a service.
var addressSlots = []struct{ tag, value string }{
	{"", "10.0.0."}, {"lan_ipv4", "10.0.1."}, {"lan_ipv6", "fd00::"},
	{"wan", "198.51.100."}, {"wan_ipv4", "203.0.113."}, {"wan_ipv6", "2001:db8::"},
}

// TestTaggedAddresses tries every combination of the addresses of a service and its node, with and without translate_wan_addrs.
func TestTaggedAddresses(t *testing.T) {
	orders := []struct {
		translate bool
		qtype     uint16
		slots     []string // the first one that is set wins
	}{
		{false, dns.TypeA, []string{"lan_ipv4", ""}},
		{false, dns.TypeAAAA, []string{"lan_ipv6", ""}},
		{false, dns.TypeSRV, []string{"lan_ipv6", "lan_ipv4", ""}},
		{true, dns.TypeA, []string{"wan_ipv4", "wan", "lan_ipv4", ""}},
		{true, dns.TypeAAAA, []string{"wan_ipv6", "lan_ipv6", ""}},
		{true, dns.TypeSRV, []string{"wan_ipv6", "wan_ipv4", "wan", "lan_ipv6", "lan_ipv4", ""}},
	}
	for _, order := range orders {
		opt := options()
		opt.TranslateWANAddrs = order.translate
		src := &source{}
		z := authdns.New(opt, src, keepOrder)
		for nodeSet := 1; nodeSet < 1<<len(addressSlots); nodeSet += 2 { // a node always has an Address
			for serviceSet := range 1 << len(addressSlots) {
				node, service := addressesOf(nodeSet, "1"), addressesOf(serviceSet, "2")
				src.service = &view.Service{Instances: []*catalog.Instance{instanceWith(node, service)}}
				want := firstAddress(order.slots, service, node)
				if order.qtype == dns.TypeAAAA && !strings.Contains(want, ":") {
					want = ""
				}
				if got := addressIn(z.Answer(t.Context(), z.Parse("web.service.dc2.consul."), order.qtype)); got != want {
					t.Fatalf("%s with translate_wan_addrs=%v, node %v and service %v = %q, want %q",
						dns.TypeToString[order.qtype], order.translate, node, service, got, want)
				}
			}
		}
	}
}

// addressesOf returns the addresses of the slots whose bits are set.
func addressesOf(set int, suffix string) map[string]string {
	out := map[string]string{}
	for n, slot := range addressSlots {
		if set&(1<<n) != 0 {
			out[slot.tag] = slot.value + suffix
		}
	}
	return out
}

func instanceWith(node, service map[string]string) *catalog.Instance {
	i := inst("n", node[""], "web", service[""], 80)
	i.Node.TaggedAddresses, i.Service.TaggedAddresses = map[string]string{}, map[string]catalog.ServiceAddress{}
	for _, slot := range addressSlots[1:] {
		if a := node[slot.tag]; a != "" {
			i.Node.TaggedAddresses[slot.tag] = a
		}
		if a := service[slot.tag]; a != "" {
			i.Service.TaggedAddresses[slot.tag] = catalog.ServiceAddress{Address: a}
		}
	}
	return i
}

func firstAddress(slots []string, objects ...map[string]string) string {
	for _, object := range objects {
		for _, slot := range slots {
			if a := object[slot]; a != "" {
				return a
			}
		}
	}
	return ""
}

// addressIn returns the first address in a reply, or "".
func addressIn(r authdns.Reply) string {
	for _, rr := range append(r.Answer, r.Extra...) {
		switch rr := rr.(type) {
		case *dns.A:
			return rr.A.String()
		case *dns.AAAA:
			return rr.AAAA.String()
		}
	}
	return ""
}
