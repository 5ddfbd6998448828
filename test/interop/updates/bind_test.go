//go:build interop

package updates

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
	"consul.internal/test/zones"
)

// send signs an update, and returns the code of its reply. The library checks the reply's signature.
func send(t *testing.T, k *dnszone.TSIGKey, at string, lines []string) string {
	m := zones.Update(t, k.Zone+".", lines...).SetTsig(k.Name+".", dns.HmacSHA256, 300, time.Now().Unix())
	r, _, err := (&dns.Client{Timeout: time.Minute, TsigSecret: map[string]string{k.Name + ".": k.Secret}}).Exchange(m, at)
	if err != nil || r.IsTsig() == nil {
		t.Fatalf("%q at %s: %v, %v", lines, at, r, err)
	}
	return dns.RcodeToString[r.Rcode]
}

// transferred returns the sorted records of a zone, without the serial.
func transferred(k *dnszone.TSIGKey, at string) (lines []string, err error) {
	m := new(dns.Msg).SetAxfr(k.Zone+".").SetTsig(k.Name+".", dns.HmacSHA256, 300, time.Now().Unix())
	parts, err := (&dns.Transfer{TsigSecret: map[string]string{k.Name + ".": k.Secret}}).In(m, at)
	if err != nil {
		return nil, err
	}
	for part := range parts {
		for _, rr := range part.RR {
			if soa, ok := rr.(*dns.SOA); ok {
				soa.Serial = 0
			}
			lines = append(lines, rr.String())
		}
		err = part.Error
	}
	slices.Sort(lines)
	return slices.Compact(lines), err
}

// predicted returns the zone that an update should leave, from which the next one takes its records. It reports false for an
// update that closes a loop of CNAME records or breaks the rules of a DNAME, which only BIND accepts.
func predicted(t *testing.T, z *dnszone.Zone, k *dnszone.TSIGKey, lines []string) (*dnszone.Zone, bool) {
	m := zones.Update(t, z.Name, lines...)
	wire, err := m.Pack()
	lab.Must(t, err)
	lab.Must(t, m.Unpack(wire))
	k, err = k.Normalized()
	lab.Must(t, err)
	e, err := z.Update(k, nil, m.Answer, m.Ns)
	if err != nil {
		return z, true
	}
	_, next, err := e.Finish(dnszone.Stamp{Now: time.Now(), Domain: "consul."})
	if err != nil {
		return z, !strings.Contains(err.Error(), "closes a loop") && !breaksDNAME(err)
	}
	return next, true
}

func breaksDNAME(err error) bool {
	refusal, ok := errors.AsType[*dnszone.SetError](err)
	return ok && strings.Contains(refusal.Reason, "DNAME")
}

// TestSameAsBIND sends BIND and a client agent the same random updates, and compares the codes and the zones after each.
// The keys of half of the zones are limited to some names and types.
func TestSameAsBIND(t *testing.T) {
	const count, updates, bind = 20, 250, "127.0.0.1:5300"
	harness.Need(t, "named")
	s := &startSites(t, 1)[0]
	conf := fmt.Sprintf(`options { directory %q; pid-file none; session-keyfile none; listen-on port 5300 { 127.0.0.1; };
		listen-on-v6 { none; }; recursion no; notify no; dnssec-validation no; check-names primary ignore; check-integrity no;
		check-mx ignore; }; controls { };`, t.TempDir())
	var keys []dnszone.TSIGKey
	for i := range count {
		apex := fmt.Sprintf("z%d.example", i)
		file := lab.File(t, "zone", "@ 60 SOA ns0.example.net. h.example.net. 1 60 60 600 10\n@ 60 NS ns0.example.net.\n")
		lab.Consul(t, &s.client, "dns", "zone", "import", "-yes", apex, file)
		scope, policy := []string{"-type=ANY"}, "grant KEY zonesub ANY;"
		if i%2 == 1 {
			scope = []string{"-name=a." + apex, "-name=*.b." + apex, "-name=*.c." + apex, "-type=A", "-type=CNAME", "-type=TXT", "-type=MX"}
			policy = "grant KEY name a.KEY A CNAME TXT MX; grant KEY wildcard *.b.KEY A CNAME TXT MX; grant KEY wildcard *.c.KEY A CNAME TXT MX;"
		}
		keys = append(keys, newKey(t, &s.client, append(scope, "-transfer", "-zone="+apex, apex)...))
		conf += fmt.Sprintf("key %q { algorithm hmac-sha256; secret %q; };\nzone %[1]q { type primary; file %[3]q; update-policy { %s }; };\n",
			apex, keys[i].Secret, file, strings.ReplaceAll(policy, "KEY", apex))
	}
	lab.Program{Path: "named"}.Serve(t, "-g", "-n", "1", "-c", lab.File(t, "named.conf", conf))
	r, codes, compared := rand.New(rand.NewPCG(1, 2)), map[string]int{}, 0
	for _, k := range keys {
		harness.Eventually(t, k.Zone, func(context.Context) error {
			_, err := transferred(&k, bind)
			return err
		})
		z := zones.New(t, k.Zone, dnszone.Settings{}, "set "+k.Zone+" NS ns0.example.net.")
		for range updates {
			lines := zones.RandomUpdate(r, z)
			next, ok := predicted(t, z, &k, lines)
			if !ok || slices.ContainsFunc(lines, func(line string) bool { return deletesForeign(&k, line) }) {
				continue
			}
			got, want := send(t, &k, s.client.Addr+":53", lines), send(t, &k, bind, lines)
			ours, err := transferred(&k, s.server.Addr+":53")
			lab.Must(t, err)
			theirs, err := transferred(&k, bind)
			lab.Must(t, err)
			if got != want || !slices.Equal(ours, theirs) {
				t.Errorf("%q: %s, and from BIND %s\nonly here: %q\nonly in BIND: %q", lines, got, want, without(ours, theirs), without(theirs, ours))
				break
			}
			z, compared = next, compared+len(ours)
			codes[want]++
		}
	}
	if t.Logf("the codes: %v; %d records were compared", codes, compared); len(codes) < 7 {
		t.Error("the updates lack some codes")
	}
}

// deletesForeign reports whether a line deletes a name that the key does not cover, or SRV records that it may not write. BIND
// permits that if there is nothing to delete.
func deletesForeign(k *dnszone.TSIGKey, line string) bool {
	f := strings.Fields(line)
	own, _ := k.Normalized()
	if (f[0] != "delete" && f[0] != "remove") || !dnszone.Within(f[1], own.Zone) {
		return false
	}
	return (f[2] == "ANY" && !own.Covers(f[1])) || (f[2] == "SRV" && !own.Writes(dnszone.Type(dns.TypeSRV)))
}

func without(all, some []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(line string) bool { return slices.Contains(some, line) })
}
