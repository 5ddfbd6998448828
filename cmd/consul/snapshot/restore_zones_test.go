package snapshot

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"consul.internal/model/dnszone"
	"consul.internal/test/zones"
)

func TestUndoZones(t *testing.T) {
	s := startSite(t, "")
	file := "@ 60 SOA ns1 admin 1 2 3 4 5\nwww 30 CNAME h1\n$GENERATE 1-7000 h$ A 10.0.0.1\n" // takes two records of the snapshot
	if err := os.WriteFile(filepath.Join(s.Dir, "corp.zone"), []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{
		"zone create -fall-through corp.example", "zone import -yes corp.example corp.zone", "record set git.consul A 10.0.0.2",
		"record set db.corp.example ALIAS consul.service.consul", "record set -only-in=dc1 h1.corp.example TXT here", "zone create same.example",
	} {
		s.run(0, "dns "+line)
	}
	state := func() string {
		text := s.run(0, "dns zone export corp.example") + s.run(0, "dns zone export consul") + s.run(0, "dns zone list")
		return regexp.MustCompile(`\d{10}`).ReplaceAllString(text, "SERIAL")
	}
	before := state()
	s.run(0, "snapshot save z.snap")
	s.run(0, "snapshot inspect z.snap", "dns-zones")
	s.run(0, "snapshot decode z.snap", `{"Name":"www.corp.example","Type":"CNAME","TTL":30,"Data":["h1.corp.example."]`)
	if out := s.run(0, "snapshot restore -dry-run z.snap"); !regexp.MustCompile(`DNS zones +3 +3\n`).MatchString(out) {
		t.Errorf("the comparison does not count three zones:\n%s", out)
	}
	const restore = "snapshot restore -no-backup -only=dns-zones %s z.snap"
	undo := func(flags string, want ...string) {
		t.Helper()
		s.run(0, fmt.Sprintf(restore, flags), want...)
	}
	undo("", "Nothing to restore")

	s.run(0, "dns zone delete -yes corp.example")
	s.run(0, "dns zone delete -yes consul")
	if undo("", "Changed: 2."); state() != before {
		t.Errorf("deleted zones came back as\n%.1000s", state())
	}

	for _, line := range []string{
		"zone update -fall-through=false corp.example", "record delete h2.corp.example", "record set corp.example NS ns.example",
		"record set new.corp.example A 10.0.0.3", "zone create new.example",
	} {
		s.run(0, "dns "+line)
	}
	undo("", "its settings; record sets to bring back: 2; newer record sets that stay without -prune: 1", "Changed: 1.")
	if !strings.Contains(state(), "10.0.0.3") {
		t.Error("a newer record was deleted without -prune")
	}
	s.run(0, "dns record delete www.corp.example")
	s.run(0, "dns record set www.corp.example A 10.0.0.4")
	s.run(2, fmt.Sprintf(restore, ""), "a CNAME cannot stand beside other data")
	if undo("-prune", "newer record sets to delete: 2", "Changed: 2."); state() != before {
		t.Errorf("after -prune:\n%.1000s", state())
	}
}

func TestUndoSecondaryZone(t *testing.T) {
	s := startSite(t, "")
	l, err := net.Listen("tcp", s.Addr+":0")
	if err != nil {
		t.Fatal(err)
	}
	p := zones.NewPrimary(t, "corp.example.", nil, 7, "a A 10.0.0.1", "loop CNAME loop")
	p.Serve(l)
	const restore = "snapshot restore -no-backup -only=dns-zones z.snap"
	s.run(0, "dns zone create -primary="+l.Addr().String()+" corp.example")
	s.run(0, "snapshot save z.snap")
	p.Set(8, "a A 10.0.0.2")
	s.run(0, "dns zone update -primary="+l.Addr().String()+" corp.example", "serial 8")
	s.run(0, restore, "Nothing to restore")
	_ = l.Close()
	s.run(0, "dns zone delete -yes corp.example")
	s.run(0, restore, "Changed: 1.")
	s.run(0, "dns zone status corp.example", "expired", "from a backup")
	s.run(0, "dns zone detach -force corp.example", "2 records with the serial 7")
	s.run(2, restore, "it was a secondary zone, and is a writable one")
}

func TestUndoZoneOfAnotherType(t *testing.T) {
	s := startSite(t, "")
	dns := func(lines ...string) {
		for _, line := range lines {
			s.run(0, "dns "+line)
		}
	}
	dns("zone create a.example", "record set h.a.example A 10.0.0.1", "zone create -forward=127.0.0.9 b.example")
	s.run(0, "snapshot save z.snap")
	dns("zone delete -yes a.example", "zone create -forward=127.0.0.9 a.example", "zone delete b.example", "zone create b.example")
	before := s.run(0, "dns zone list")
	const restore = "snapshot restore -no-backup -prune -only=dns-zones "
	for _, line := range []string{restore + "-dry-run z.snap", restore + "z.snap"} {
		s.run(2, line, "it was a writable zone, and is a forwarded one", "it was a forwarded zone, and is a writable one",
			`"consul dns zone delete a.example"`)
	}
	if after := s.run(0, "dns zone list"); after != before {
		t.Errorf("the zones have changed:\n%s", after)
	}
	dns("zone delete a.example", "zone delete b.example")
	s.run(0, restore+"z.snap", "Changed: 2.")
	s.run(0, "dns record list a.example", "10.0.0.1")
	dns("zone update -forward=127.0.0.10 b.example")
	s.run(0, restore+"z.snap", "its settings", "Changed: 1.")
	s.run(0, "dns zone list", "127.0.0.9:53")
}

// TestRestoreZoneIntoAnotherCluster restores a record that only release 0.3.0 has accepted, and a serial that is ahead of the clock.
func TestRestoreZoneIntoAnotherCluster(t *testing.T) {
	old, s := startSite(t, ""), startSite(t, "")
	saved := uint32(time.Now().Unix() + 200_000_000)
	old.do("PUT", fmt.Sprint("/v1/dns/zones/corp.example/records?create&restore&serial=", saved),
		`{"Changes":[{"Verb":"set","Name":"h.corp.example","Type":"SSHFP","Data":["4 2 0011"]}]}`)
	old.run(0, "snapshot save z.snap")
	s.run(0, "snapshot restore -no-backup -other-cluster -only=dns-zones "+filepath.Join(old.Dir, "z.snap"), "Changed: 1.")
	var z dnszone.Description
	if err := s.try(root, "GET", "/v1/dns/zones/corp.example", "", &z); err != nil || z.Records != 1 || z.Serial-saved-1_000_000 > 1_000_000 {
		t.Errorf("the zone of serial %d came back as %+v: %v", saved, z, err)
	}
}
