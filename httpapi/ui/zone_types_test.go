package ui

import (
	"context"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"consul.internal/dnsserver"
	"consul.internal/dnsserver/recurse"
	"consul.internal/httpapi/edge"
	"consul.internal/model/dnszone"
	"consul.internal/model/upstream"
	testzones "consul.internal/test/zones"
)

// upstreamsOfAD has one recursor, and two servers of the forwarded zone corp.example.
type upstreamsOfAD struct{}

func (upstreamsOfAD) Upstreams(context.Context) []recurse.Status {
	at := func(text string) upstream.Address { return upstream.At(netip.MustParseAddrPort(text)) }
	return []recurse.Status{
		{Address: at("10.0.0.53:53"), Recursor: true, Health: recurse.Up, DelaySeconds: 0.013},
		{Address: at("10.0.0.10:53"), Zones: []string{"corp.example"}, Health: recurse.Up},
		{Address: at("10.0.0.11:53"), Zones: []string{"corp.example"}, Health: recurse.Down, LastError: "refused " + evil},
	}
}

func (upstreamsOfAD) ProbeDNSSEC(context.Context, []recurse.Status) {}

func (upstreamsOfAD) ProbeUpstreams(context.Context) ([]recurse.Status, error) { return nil, nil }

func forwardedSettings() dnszone.Settings {
	return dnszone.Settings{Forward: dnszone.Forward{
		Servers:     []string{"10.0.0.10:53", "10.0.0.11:53"},
		Datacenters: map[string][]string{"dc2": {"https://10.2.0.1:443/a,b#dns.example", "resolver.service.consul."}},
	}}
}

func secondarySettings() dnszone.Settings {
	return dnszone.Settings{
		Source: dnszone.Source{Primaries: []string{"10.0.0.5:53"}, Key: "xfer"}, Transfer: dnszone.Transfer{Allow: []string{"10.0.0.0/24"}},
	}
}

func TestZoneTypesAreShown(t *testing.T) {
	for _, tt := range []struct {
		settings   dnszone.Settings
		path, want string
	}{
		{forwardedSettings(), "zones", "corp.example forwarded 10.0.0.10:53 10.0.0.11:53 1 of 2 down"},
		{forwardedSettings(), "zones/corp.example", "10.0.0.11:53 corp.example down refused"},
		{forwardedSettings(), "zones/corp.example", "dc2 = https://10.2.0.1:443/a,b#dns.example"},
		{forwardedSettings(), "zones/corp.example?new", "corp.example is a forwarded zone"},
		{forwardedSettings(), "dns", "10.0.0.53:53 outside names up 13 ms"},
		{forwardedSettings(), "overview", "An upstream DNS server is down"},
		{secondarySettings(), "overview", "A secondary zone is not current Secondary zone corp.example has never been copied"},
		{secondarySettings(), "zones", "corp.example secondary 10.0.0.5:53 empty"},
		{secondarySettings(), "zones/corp.example", "State empty Primaries 10.0.0.5:53"},
		{secondarySettings(), "zones/corp.example/corp.example/NS?edit", "corp.example is a secondary zone"},
	} {
		page := (&namesWorld{zone: testzones.New(t, "corp.example", tt.settings)}).page(t, tt.path, "")
		editor := (tt.path != "zones" && strings.Contains(page, "Add record")) || strings.Contains(page, ">Edit<") || strings.Contains(page, "<textarea")
		if !strings.Contains(wordsOf(page), tt.want) || editor || strings.Count(page, "<script") != 1 {
			t.Errorf("%s: want %q and no record editor: %s", tt.path, tt.want, wordsOf(page))
		}
	}
}

// TestUnchangedZoneForms sends each form back as a browser would.
func TestUnchangedZoneForms(t *testing.T) {
	fields := regexp.MustCompile(`(?s)<textarea name="(\w+)"[^>]*>\n(.*?)</textarea>|<input name="(\w+)" value="([^"]*)"`)
	for _, settings := range []dnszone.Settings{forwardedSettings(), secondarySettings()} {
		w := &namesWorld{zone: testzones.New(t, "corp.example", settings)}
		form := url.Values{"action": {"save"}, "index": {fmt.Sprint(w.zone.ModifyIndex)}}
		for _, m := range fields.FindAllStringSubmatch(w.page(t, "zones/corp.example?edit", ""), -1) {
			form.Set(m[1]+m[3], strings.ReplaceAll(html.UnescapeString(m[2]+m[4]), "\n", "\r\n"))
		}
		if page := w.page(t, "zones/corp.example?edit", form.Encode()); w.wrote == nil {
			t.Fatalf("no write: %s", wordsOf(page))
		}
		if !reflect.DeepEqual(*w.wrote.Settings, settings) || w.wrote.SourceKey != nil {
			t.Errorf("got %+v, want %+v", *w.wrote.Settings, settings)
		}
	}
}

func TestNewZoneForms(t *testing.T) {
	for _, tt := range []struct {
		kind          dnszone.ZoneType
		form, refusal string
	}{
		{dnszone.Forwarded, "servers=10.0.0.1,10.0.0.2&datacenters=dc2%3D10.2.0.1", ""},
		{dnszone.Forwarded, "servers=+", "needs at least one server"},
		{dnszone.Forwarded, "servers=10.0.0.1&datacenters=10.2.0.1", "does not have the form"},
		{dnszone.Secondary, "primaries=10.0.0.5&key=hmac-sha256:xfer:c2VjcmV0", ""},
		{dnszone.Secondary, "primaries=", "needs at least one primary"},
		{dnszone.Secondary, "primaries=10.0.0.5&key=nonsense", "no TSIG key"},
	} {
		w := withZone(t, 0, "")
		page := w.page(t, "zones?new="+string(tt.kind), "action=save&index=0&name=lab.example&"+tt.form)
		switch {
		case tt.refusal != "":
			if w.wrote != nil || !strings.Contains(page, tt.refusal) {
				t.Errorf("form %s gave the page %s, want the refusal %q and no write", tt.form, wordsOf(page), tt.refusal)
			}
		case w.wrote == nil || w.wrote.Settings.Type() != tt.kind || (w.wrote.SourceKey != nil) != (tt.kind == dnszone.Secondary):
			t.Errorf("%s: wrote %+v", tt.form, w.wrote)
		}
	}
}

func TestUpstreamsOfZonesNeedARight(t *testing.T) {
	const agent ruled = `agent_prefix "" { policy = "read" } `
	for rules, shown := range map[ruled]bool{agent: false, agent + `operator = "read"`: true, agent + `dns_zone "corp.example" { policy = "read" }`: true} {
		w := withZone(t, 0, "")
		base := &edge.Base{Caller: w, Guard: rules, Settings: func() edge.Settings { return edge.Settings{Datacenter: "dc1", ACLs: true} }}
		routes, err := Routes(Config{}, withStubs(Deps{Base: base, DNS: w, Counts: w, Upstreams: upstreamsOfAD{}}))
		if err != nil {
			t.Fatal(err)
		}
		v, err := routes[0].Handle(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/ui/dc1/dns", nil))
		if err != nil {
			t.Fatal(err)
		}
		page := string(v.(edge.WithStatus).Value.(edge.Raw))
		if !strings.Contains(page, "10.0.0.53:53") || strings.Contains(page, "10.0.0.11") != shown {
			t.Errorf("with rules %s, page = %s, want 10.0.0.53:53, and 10.0.0.11 shown: %t", rules, wordsOf(page), shown)
		}
	}
}

func TestDiagnosisOfSteps(t *testing.T) {
	type steps = []dnsserver.ExplainedStep
	for want, e := range map[string]explained{
		"The servers of ad.test do not answer": {Status: "SERVFAIL", Steps: steps{
			{Source: dnszone.FromForwarded, Zone: "ad.test", Cache: "miss", Error: "timeout"},
		}},
		"expires in 20 s": {Status: "NXDOMAIN", Steps: steps{{Source: dnszone.FromRecursors, Status: "NXDOMAIN", Cache: "hit", Left: 20}}},
		"end at b.corp.example., for which the writable zone corp.example has no answer": {Status: "NXDOMAIN", Steps: steps{
			{Source: dnszone.FromRecursors, Cache: "miss"}, {Name: "b.corp.example.", Source: dnszone.FromWritable, Zone: "corp.example"},
		}},
		"has nas.home.arpa. The recursors are not asked": {Status: "NXDOMAIN", Steps: steps{
			{Source: dnszone.FromRecursors, Cache: "miss"}, {Name: "nas.home.arpa.", Source: dnszone.FromSpecialUse},
		}},
		"add the record at its primary": {
			Status: "NXDOMAIN", Record: &dnsserver.ExplainedRecord{Zone: "corp.example", Match: "missing"}, Steps: steps{{Source: dnszone.FromSecondary}},
		},
	} {
		page := wordsOf(pageWith(t, new(world), &e, readsAll+`dns_zone "" { policy = "write" }`, "dns?name=a.test"))
		if !strings.Contains(page, want) || strings.Contains(page, "Add a record") {
			t.Errorf("want %q: %s", want, page)
		}
	}
}
