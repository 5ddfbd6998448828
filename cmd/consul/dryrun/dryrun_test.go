package dryrun_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"consul.internal/cmd/consul/commandtest"
	"consul.internal/model/catalog"
	"consul.internal/model/preview"
	"consul.internal/test/harness"
)

const (
	question = "[yes/no]"
	redirect = `Kind = "service-resolver", Name = "db", Redirect { Service = "typo" }`
)

func TestConfigEntries(t *testing.T) {
	s := startSite(t)
	s.run(0, "config write "+s.file(`Kind = "service-resolver", Name = "sql", Redirect { Service = "db" }`), "!Warning")
	s.run(0, "dns record set old.corp.example CNAME db.corp.example")
	wrong := s.file(redirect)
	s.run(0, "config write -dry-run "+wrong, "6 names would", "db.service.consul now: db in dc1 on n1, n2 then: no answer",
		"sql.service.consul", "primary.db.service.consul", "old.corp.example", "!writer")
	s.answer("no", 1, "config write "+wrong, "leaves 6 names without an answer", question)
	s.run(1, "config read -kind=service-resolver -name=db")
	s.run(1, "config write -dry-run -cas -modify-index=1 "+wrong, "is not 1")
	s.run(1, "config write -dry-run "+s.file(strings.Replace(redirect, "typo", "sql", 1)), "The dry run has failed")

	_, narrow := s.token("narrow", `service "db" { policy = "write" }, service "typo" { policy = "read" }`)
	s.run(0, "config write -dry-run -token="+narrow+" "+wrong, "db.service.consul", "Not shown: 2 names", "!sql", "!corp", "!n1")
	if out := s.run(0, "config write -token="+narrow+" "+wrong, "Warning: this leaves"); out != "Config entry written: service-resolver/db\n" {
		t.Errorf("a script reads %q", out)
	}
	s.run(0, "config delete -dry-run -kind=service-resolver -name=db", "now: no answer then: db in dc1", "!Warning")
	s.answer("no", 0, "config delete -kind=service-resolver -name=db", "!"+question)
	s.answer("no", 0, "config delete -yes -kind=service-resolver -name=sql", "sql.service.consul", "!"+question)

	stale := s.file(`Kind = "traffic-policy", Name = "*", MaxStale = "1m"`)
	s.run(0, "config write -dry-run "+stale, "under another traffic policy")
	s.answer("yes", 0, "config write "+stale, `MaxStale on "*"`, question)
	s.answer("no", 0, "config write "+stale, "!"+question)

	s.run(0, "intention create -dry-run web db", "are denied now, and would be allowed")
	s.run(0, "intention create web db")
	s.run(0, "intention create -dry-run -replace -deny web db", "are allowed now, and would be denied")
	s.run(0, "intention delete -dry-run web db", "are allowed now, and would be denied")
}

func TestZones(t *testing.T) {
	s := startSite(t)
	s.run(0, "dns zone create -dry-run com", "hides a top-level domain", "NXDOMAIN")
	s.answer("no", 1, "dns zone create com", question)
	s.run(0, "dns zone create -fall-through com", "was created", "!hides")
	s.run(0, "dns zone create com", "exists already", "!hides")
	s.answer("no", 1, "dns zone update -fall-through=false com", "hides")
	s.run(0, "dns zone create -dry-run lan", "!hides")
	s.run(0, "dns zone create -dry-run -forward=127.0.0.1:5 ad.example", "then: forwarded to")
	s.run(0, "dns zone create -dry-run -primary=127.0.0.1:5 copy.example")
	s.run(0, "dns zone create -dry-run db.corp.example", "without an answer in dc1: db.corp.example")

	const hosts = "10.0.0.1 a\n10.0.0.2 b\n10.0.0.3 c\n10.0.0.4 d\n10.0.0.5 e\n"
	s.run(0, "dns zone import -yes corp.example "+s.file(hosts), "!this deletes")
	s.run(0, "dns zone import -dry-run corp.example "+s.file(hosts[:33]), "!this deletes")
	s.run(0, "dns zone import -yes corp.example "+s.file(hosts[:22]), "Warning: this deletes 3 of the 6 records")
	s.run(0, "dns record set -dry-run a.corp.example A 10.0.0.9", "1 name would", "now: A 10.0.0.1", "then: A 10.0.0.9", "!Warning")
	s.run(0, "dns record set -dry-run -only-in=dc2 a.corp.example A 10.0.0.9", "1 name would answer differently in dc2")
	s.run(0, "dns record set -dry-run git.consul A 10.0.0.9", "git.consul now: no answer", "!Warning")
	s.answer("no", 1, "dns record set db.corp.example ALIAS typo.service.consul", question)
	s.answer("no", 1, "dns record delete a.corp.example", question, "!Error")
	s.run(0, "dns record set *.corp.example A 10.0.0.8")
	s.run(0, "dns record delete -dry-run a.corp.example", "now: A 10.0.0.1", "then: A 10.0.0.8", "!Warning")
	s.run(1, "dns record set a.corp.example A 10.0.0.300", "write an IPv4 address", "!bad A")

	s.run(0, "dns key create -zone=corp.example dhcp")
	s.run(0, "dns key create -zone=corp.example -zone=com shared")
	s.run(0, "dns zone delete -dry-run corp.example", "leaves 4 names", "TSIG keys", "dhcp", "!shared")
	s.answer("no", 1, "dns zone delete corp.example", "dhcp Delete DNS zone")
	_, operator := s.token("op", `operator = "write"`)
	s.run(0, "dns zone delete -yes -token="+operator+" corp.example", "TSIG keys", "was deleted", "!dhcp", "!db.corp")
}

func TestInstancesAndQueries(t *testing.T) {
	s := startSite(t)
	s.run(0, "services register -name=web")
	s.run(0, "services deregister -dry-run -id=web", "web.service.consul now: web in dc1 on s1 then: no answer")
	s.run(1, "services deregister -dry-run -id=typo", "no service with the ID")
	s.answer("no", 1, "services deregister -id=web", question)
	s.run(0, "maint -dry-run -enable", "web.service.consul now: web")
	s.answer("yes", 0, "maint -enable -service=web", "leaves 1 name", question)
	s.run(0, "maint -dry-run -disable -service=web", "now: no answer then: web")

	replica := s.file(`{"Name":"writer","Service":{"Service":"db","Tags":["replica"]}}`)
	s.run(0, "query update -dry-run writer "+replica, "writer.query.consul now: db in dc1 on n1 then: db in dc1 on n2")
	s.run(1, "query create -dry-run "+replica)
	template := s.file(`{"Name":"any-","Template":{"Type":"name_prefix_match"},"Service":{"Service":"${name.suffix}"}}`)
	s.run(0, "query create -dry-run "+template, "any-db.query.consul")
	s.answer("no", 1, "query delete writer", "writer.query.consul", "!Error")
	_, blind := s.token("blind", `query_prefix "" { policy = "write" }`)
	s.run(0, "query update -dry-run -token="+blind+" writer "+replica, "No name", "may not read")
}

func TestDrains(t *testing.T) {
	s := startSite(t)
	s.run(0, "config write "+s.file(`Kind = "service-resolver", Name = "db", Subsets { rw { Filter = "primary in Service.Tags" } }`))
	s.answer("no", 1, "drain -zone=nowhere -for=1h", question)
	s.run(0, "drain list", "No active drain")
	_, operator := s.token("op", `operator = "write"`)
	s.run(0, "drain -dry-run -node=n1 -for=1h -token="+operator, "may not read them", "!db", "!writer")
	out := s.run(0, "drain -node=N1 -for=1h -format=json", "Warning: primary.db.service.consul has only drained",
		"db.corp.example", "writer.query.consul", "subset rw of db", "!replica", "!spelling")
	var started struct{ Drain catalog.Drain }
	s.must(json.Unmarshal([]byte(out), &started))
	if started.Drain.Whole() {
		t.Error("the drain of a node selects the whole datacenter")
	}
	s.run(0, "drain cancel -dry-run "+started.Drain.ID, "1 name would", "now: db in dc1 on n2 then: db in dc1 on n1, n2")
	s.run(0, "drain list", "node N1")
}

func TestTagWithUnderscore(t *testing.T) {
	s := startSite(t)
	s.put("catalog/register", `{"Node":"n3","Address":"127.0.0.1","Service":{"Service":"db","Tags":["read_only"]}}`)
	s.run(0, "drain -node=n3 -for=1h", "Warning: read_only.db.service.consul has only drained")
}

func TestTokensAndRestores(t *testing.T) {
	s := startSite(t)
	archive := filepath.Join(t.TempDir(), "a.snap")
	s.run(0, "snapshot save "+archive)
	s.run(0, "snapshot inspect "+archive, "is 0.3.0, because the snapshot has DNS zones.")
	s.run(0, "snapshot restore -dry-run "+archive, "!Warning")

	s.put("catalog/deregister", `{"Node":"n1"}`)
	s.put("catalog/register", `{"Node":"n2","SkipNodeUpdate":true,"Check":{"CheckID":"c","Name":"c","ServiceID":"db","Status":"critical"}}`)
	s.run(0, "snapshot restore -no-backup -prune -only=external-services "+archive, "n1/db", "Changed: 2.", "!n2", "!s1")
	s.run(0, "query execute writer", "n1")
	s.run(0, "snapshot restore -no-backup -only=external-services "+archive, "Nothing to restore")

	used, secret := s.token("dns", `service_prefix "" { policy = "read" }`)
	unused, _ := s.token("other", `operator = "read"`)
	new(harness.Agent).Start(t, "-data-dir=data", "-node=c1", "-retry-join="+s.Addr,
		fmt.Sprintf(`-hcl=acl { enabled = true, default_policy = "deny", tokens { dns = %q, agent = %q } }`, secret, root))
	harness.Await(t, "the client's subscription", func() bool {
		return !strings.Contains(s.run(0, "acl token delete -dry-run -accessor-id="+used), "No running agent")
	})
	inUse := used + ", which running agents use: c1"
	s.answer("no", 1, "acl token delete -accessor-id="+used, inUse)
	s.answer("no", 1, "acl policy delete -name=dns", inUse)
	s.run(0, "drain -node=n1 -for=1h")
	s.run(0, "dns key create -zone=corp.example dhcp")
	s.answer("no", 1, "snapshot restore "+archive, "ends the drain of node n1", "TSIG keys: dhcp", inUse, "!"+unused)
	s.run(0, "snapshot restore -dry-run -only=tokens -prune "+archive, inUse)
	s.answer("no", 0, "acl token delete -accessor-id="+unused, "!Warning")

	s.run(0, "dns zone create -forward=127.0.0.1:5 ad.example")
	s.run(0, "snapshot save "+archive)
	s.run(0, "snapshot inspect -format=json "+archive, `"Release": "0.4.0"`, "forwarded DNS zones", `"Meta"`)
	startSite(t, "-datacenter=dc2").run(0, "snapshot restore -no-backup "+archive, "of datacenter dc1, but this is datacenter dc2")
}

func TestAgentWithoutPreviews(t *testing.T) {
	s := &site{t: t}
	seen := commandtest.Answering(t, map[string]string{
		"/v1/config": "true", "/v1/query": `[{"ID":"1","Name":"q"}]`, "/v1/drains": `[{"ID":"1"}]`, "/v1/dns/zones/a": `{"Name":"a"}`,
	})
	entry, definition := s.file(redirect), s.file(`{"Service":{"Service":"db"}}`)
	for _, line := range []string{
		"config write -dry-run " + entry, "config delete -dry-run -filename=" + entry, "query create -dry-run " + definition,
		"query update -dry-run q " + definition, "query delete -dry-run q", "dns zone create -dry-run b", "dns zone delete -dry-run a",
		"dns zone update -dry-run -fall-through a", "dns record delete -dry-run x.a", "dns record add -dry-run x.a A 10.0.0.1",
		"services deregister -dry-run -id=a", "maint -dry-run -enable", "intention create -dry-run a b", "intention delete -dry-run a b",
		"drain cancel -dry-run -datacenter=dc1 1",
	} {
		s.run(1, line, "an unsupported release")
	}
	s.run(0, "services register -dry-run -name=a", "Would register")
	s.run(0, "intention trial -dry-run -for=1h a", "would be let through")
	s.run(1, "dns zone accept -dry-run a 1", "no transfer")
	for _, request := range *seen {
		if !strings.HasPrefix(request, "GET ") && !strings.Contains(request, preview.Path) {
			t.Errorf("a dry run has sent %s", request)
		}
	}
	s.run(0, "config write "+entry, "written", "!Warning")
	s.answer("no", 0, "config write "+entry, "written", "the effect of this change is unknown")
	s.answer("no", 1, "dns zone create com", "hides", question)
	s.run(0, "config write "+s.file(`Kind = "traffic-policy", Name = "*", MaxStale = "1m"`), "written", "Warning: MaxStale")
}

func TestEmptyingTheKVStoreAsksAtATerminal(t *testing.T) {
	s, seen := &site{t: t}, commandtest.Answering(t, map[string]string{"/v1/kv/": "true", "/v1/kv/app/": "true"})
	s.answer("no", 1, "kv delete -recurse /", "all keys", question)
	if len(*seen) > 0 {
		t.Errorf("after the answer no, the command has sent %q", *seen)
	}
	s.answer("yes", 0, "kv delete -recurse /", question, "Success!")
	s.answer("no", 0, "kv delete -recurse -yes /", "!"+question)
	s.answer("no", 0, "kv delete -recurse app/", "!"+question)
	if code, _, errs := commandtest.Run(t, commands(), "kv", "delete", "-recurse", ""); code != 0 || errs != "" {
		t.Errorf("in a script: exit code %d with %q, want no question", code, errs)
	}
}
