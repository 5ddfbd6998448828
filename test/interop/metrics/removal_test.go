package metrics

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"consul.internal/test/harness"
)

// TestMassRemovalIsRepaired removes 20 external services and empties a zone of 200 records. Prometheus must alert, and the commands
// that "consul status" prints must bring everything back.
func TestMassRemovalIsRepaired(t *testing.T) {
	harness.Need(t, "prometheus")
	dir := t.TempDir()
	a := start(t, "-hcl", `snapshots { interval = "1s", retain = 1000 }`)
	shell := func(line string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", `consul() { "$CONSUL_BINARY" "$@"; }; `+line)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "CONSUL_BINARY="+a.Binary, "CONSUL_HTTP_ADDR="+a.Addr+":8500")
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	record := func(verb string, i int, data string) {
		a.must(http.MethodPut, "/v1/dns/records",
			fmt.Sprintf(`{"Changes": [{"Verb": %q, "Name": "h%d.corp.example", "Type": "A", "Data": %s}]}`, verb, i, data))
	}
	a.must(http.MethodPut, "/v1/dns/zones/corp.example", "{}")
	for i := range 200 {
		record("set", i, fmt.Sprintf(`["10.0.0.%d"]`, i))
	}
	for i := range 20 {
		a.must(http.MethodPut, "/v1/catalog/register", fmt.Sprintf(`{"Node": "east", "Address": "10.9.0.1", "Service": {"Service": "svc%d"}}`, i))
	}
	a.awaitBackup(time.Now())

	full, err := filepath.Abs(rules)
	file := filepath.Join(dir, "prometheus.yml")
	if err := errors.Join(err, os.WriteFile(file, fmt.Appendf(nil, configuration, full, a.Addr), 0o600)); err != nil {
		t.Fatal(err)
	}
	harness.Serve(t, exec.Command("prometheus", "--config.file="+file,
		"--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+a.Addr+":9090"))
	p := prometheus{t, "http://" + a.Addr + ":9090"}
	const firing = `count(ALERTS{alertname="ConsulMassRemoval", alertstate="firing"}) or vector(0)`
	p.await("the metric", "sum(consul_state_mass_removed_names)", "0")

	for i := range 200 {
		record("delete", i, "null")
	}
	a.must(http.MethodPut, "/v1/catalog/deregister", `{"Node": "east"}`)
	a.awaitBackup(time.Now()) // status must pass over this one
	p.await("both alerts", firing, "2")
	p.await("all names", "sum(consul_state_mass_removed_names)", "220")

	report, err := shell("consul status")
	t.Log(report)
	commands := regexp.MustCompile(`(?m)-> (consul (?:undo|snapshot restore) .*)$`).FindAllStringSubmatch(report, -1)
	if err == nil || len(commands) != 2 {
		t.Fatalf("consul status ends with %v and prints %d commands; want an error and 2", err, len(commands))
	}
	for _, c := range commands {
		if out, err := shell(c[1]); err != nil {
			t.Fatalf("running %s failed: %v\n%s", c[1], err, out)
		}
	}
	zone, err := shell("consul dns zone export corp.example")
	records, services := strings.Count(zone, "10.0.0."), strings.Count(a.must(http.MethodGet, "/v1/catalog/services", ""), `"svc`)
	if err != nil || records != 200 || services != 20 {
		t.Errorf("the repair has brought back %d records and %d services (%v); want 200 and 20", records, services, err)
	}
	if report, err := shell("consul status"); err != nil {
		t.Errorf("consul status after the repair: %v\n%s", err, report)
	}
	p.await("the end of the alerts", firing, "0")
}

// awaitBackup waits for a backup that was begun after a time.
func (a agent) awaitBackup(after time.Time) {
	a.t.Helper()
	harness.Within(a.t, patience, "a backup", func() error {
		var list struct{ Archives []struct{ Time time.Time } }
		err := json.Unmarshal([]byte(a.must(http.MethodGet, "/v1/agent/snapshots", "")), &list)
		if err != nil || len(list.Archives) == 0 || !list.Archives[0].Time.After(after) {
			return fmt.Errorf("the backups are %v (%v)", list, err)
		}
		return nil
	})
}
