package zones_test

import (
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/test/lab"
	"consul.internal/test/zones"
)

// TestUpdateIsRememberedByNextLeader repeats two messages at a secondary's client agent after the primary's leader has died.
func TestUpdateIsRememberedByNextLeader(t *testing.T) {
	lab.WithSites(t, "1s1 1s2 1s3 2s1 2c1", nil, func(s *lab.Sites) {
		lab.Insist(s, "2c1", rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: "z.", Create: true})
		k := lab.Insist(s, "2c1", rpc.TSIGCreate, &rpc.TSIGRequest{Key: dnszone.TSIGKey{Name: "k", Zone: "z"}}).Key
		sign := func(lines ...string) *rpc.ZoneUpdateRequest {
			m := zones.Update(s.T, "z.", lines...).SetTsig(k.Name, dns.HmacSHA256, 300, time.Now().Unix())
			wire, _, err := dns.TsigGenerate(m, k.Secret, "", false)
			if err != nil {
				s.T.Fatal(err)
			}
			return &rpc.ZoneUpdateRequest{Message: wire}
		}
		early, add := sign("present a.z. A", "delete a.z. A"), sign("absent a.z. A", "add a.z. 5 A 10.0.0.1")
		for _, repeated := range []bool{false, true} {
			first, second := lab.Insist(s, "2c1", rpc.ZoneUpdate, early), lab.Insist(s, "2c1", rpc.ZoneUpdate, add)
			if first.Rcode != dns.RcodeNXRrset || second.Rcode != dns.RcodeSuccess || first.Repeated != repeated || second.Repeated != repeated {
				s.T.Errorf("repeated: %t, got %+v and %+v", repeated, first, second)
			}
			for _, key := range []string{"1s1", "1s2", "1s3"} {
				if !repeated && s.Nodes[key].Store.IsLeader() {
					s.Down(key)
					break
				}
			}
		}
		if got := lab.Insist(s, "2c1", rpc.ZoneUpdate, sign("present a.z. A")); got.Rcode != dns.RcodeSuccess {
			s.T.Errorf("the record is gone: %+v", got)
		}
	})
}
