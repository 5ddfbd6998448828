package doctor

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"
)

func TestRemoteNames(t *testing.T) {
	w := newWard(t)
	w.running()
	w.agent["/v1/catalog/datacenters"] = `["dc1","refused","lost","fine","far"]`
	var asked []string
	w.m.query = func(_ context.Context, _ netip.AddrPort, name string) (*dns.Msg, error) {
		dc := strings.Split(name, ".")[2]
		asked = append(asked, dc)
		reply := new(dns.Msg).SetEdns0(dns.DefaultMsgSize, false)
		causes := map[string]uint16{"refused": dns.ExtendedErrorCodeProhibited, "lost": dns.ExtendedErrorCodeNoReachableAuthority}
		if cause, failed := causes[dc]; failed {
			reply.Rcode, reply.IsEdns0().Option = dns.RcodeServerFailure, []dns.EDNS0{&dns.EDNS0_EDE{InfoCode: cause}}
		}
		return reply, nil
	}
	w.config = "acl { enabled = true }"
	_, found := w.run()
	wantFinding(t, found, "wan", Fault, "lookups of names in refused return SERVFAIL here")
	found = slices.DeleteFunc(found, func(f Finding) bool { return f.Check != "wan" || f.Level == OK })
	if len(found) != 1 || !slices.Equal(asked, []string{"refused", "lost", "fine"}) {
		t.Errorf("asked for %v, and found %+v", asked, found)
	}
}
