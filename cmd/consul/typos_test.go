package main

import (
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/cmd/consul/command"
)

func TestHintsForTypos(t *testing.T) {
	var asked []string
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked = append(asked, r.URL.RequestURI())
		if r.URL.Path == "/v1/catalog/datacenters" {
			fmt.Fprint(w, `["fra", "ams"]`)
			return
		}
		w.WriteHeader(http.StatusInternalServerError)
		fmt.Fprint(w, "No path to datacenter")
	}))
	defer agent.Close()
	t.Setenv("CONSUL_HTTP_ADDR", agent.URL)
	const meant = `Did you mean "ams"? They know ams, fra.`
	for line, want := range map[string]string{
		"catalog services -datacenter=asm": meant,
		"kv put -datacenter=asm a b":       meant,
		"revoke -datacenter=asm x":         meant,
		"undo -datacenter=asm 3":           meant,
		"drain list -datacenter=asm":       meant,
		"drain -datacenter=amss -for=1d":   meant,
		"catalog services -datacenter=ams": "No path to datacenter",
		"status --json":                    "For JSON, use -format=json.",
		"status web --json":                "For JSON, use -format=json.",
		"history -o json":                  "For JSON, use -format=json.",
		"keygen -json":                     "This command has no flag for JSON output.",
		"catalog services -dc=ams":         "Did you mean -datacenter?",
		"catalog services -datacentre=ams": "Did you mean -datacenter?",
	} {
		code, _, errs := execute(t, strings.Fields(line)...)
		if code != 1 || !strings.HasSuffix(errs, want+"\n") || strings.Contains(errs, "may have succeeded") || strings.Contains(errs, "not answer") {
			t.Errorf("%s: exit %d, %q, want the last line %q", line, code, errs, want)
		}
	}

	asked = nil
	execute(t, "explain", "web.service.consul", "db.virtual.consul")
	if got := strings.Join(asked, " "); !strings.Contains(got, "db") || strings.Contains(got, ".consul") {
		t.Errorf("explain with two DNS names has asked for %q, want the services", got)
	}
}

func TestDurationsInDays(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"1d": 24 * time.Hour, "1.5d": 36 * time.Hour, "1d12h30m": 2190 * time.Minute, "90m": 90 * time.Minute, "-1h": -time.Hour,
		"d": 0, "1dd": 0, "1d-1h": 0, "1": 0, "": 0, "999999d": 0,
	} {
		if got, err := command.ParseDuration(text); got != want || (err != nil) != (want == 0) {
			t.Errorf("ParseDuration(%q) = %v, %v, want %v", text, got, err, want)
		}
	}
	for name, build := range commands() {
		build(new(command.App)).Flags.VisitAll(func(f *flag.Flag) {
			if isLong := slices.Contains([]string{"since", "for"}, f.Name) || strings.HasSuffix(f.Name, "ttl"); isLong && f.Value.Set("2d") != nil {
				t.Errorf("consul %s refuses -%s=2d", name, f.Name)
			}
		})
	}
}
