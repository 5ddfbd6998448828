package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

func TestInitWithFilesAndDomain(t *testing.T) {
	first, client := newDirMachine(t, "first"), newDirMachine(t, "client")
	packaged := string(harness.Good(os.ReadFile("../../configs/samples/consul.d/agent.hcl"))(t))
	first.write("config/agent.hcl", packaged+`log_level = "warn"`)
	first.write("config/web.hcl", `service { name = "Web" }`)
	first.setUp("init -datacenter=fra -domain=Svc.Corp.Example.", "", 0, "DNS listens only on loopback")
	first.setUp("init -domain=svc.corp.example", "", 0, "Nothing was changed")
	first.setUp("init -domain=other", "", 1, "which is permanent")
	first.restart()
	client.setUp("enroll", first.await("", "invite"), 0, "the client agent")
	client.restart()
	client.await("The name resolves", "explain", "web.service.svc.corp.example")

	for _, tt := range []struct {
		file, text string
		code       int
		want       string
	}{
		{"agent.hcl", packaged, 0, "^$"},
		{"agent.hcl", strings.Replace(packaged, "enabled = true", "enabled = false", 1), 0, `agent.hcl:\S+ ui_config.enabled has no effect`},
		{"ui.hcl", `ui_config { enabled = false }`, 0, "^$"},
		{"domain.hcl", `domain = "svc.corp.example"`, 0, "^$"},
		{"domain.hcl", `domain = "other"`, 0, `domain.hcl:1:.* no effect, because .*enrolment.hcl.*alt_domain`},
		{"zone.hcl", `domain = "other"`, 1, `zone.hcl:1:.* enrolled with domain = "svc.corp.example".*alt_domain`},
	} {
		first.write("config/"+tt.file, tt.text)
		if code, _, errs := execute(t, "validate", first.home+"/config"); code != tt.code || !regexp.MustCompile(tt.want).MatchString(errs) {
			t.Errorf("validate with %s: got exit %d and %q, want %d and %q", tt.file, code, errs, tt.code, tt.want)
		}
		if tt.code != 0 {
			first.refuses("enrolled with domain", "reload")
		}
		harness.Must(t, os.Remove(first.home+"/config/"+tt.file))
	}
}
