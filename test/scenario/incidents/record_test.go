package incidents_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

const (
	dbFails    = "passing -> critical: pool exhausted"
	dbRecovers = "critical -> passing"
)

func at(t time.Time) string { return " -at=" + t.Format(time.RFC3339) }

// wantInOrder checks that a listing, which begins with the newest row, has the texts from old to new.
func wantInOrder(t *testing.T, listing string, texts ...string) {
	t.Helper()
	rest := listing
	for _, text := range texts {
		i := strings.LastIndex(rest, text)
		if i < 0 {
			t.Fatalf("%q is missing or out of order in:\n%s", text, listing)
		}
		rest = rest[:i]
	}
}

// outage lets db fail for 48 s, and returns a moment of that time.
func (o team) outage(at string) time.Time {
	o.T.Helper()
	o.set(at, "fail", "db", 48*time.Second)
	defer o.set(at, "pass", "db", 5*time.Second)
	return time.Now().Add(-20 * time.Second)
}

func TestRecordOutlastsRestart(t *testing.T) {
	withTeam(t, "1s1 1s2 1s3 1c1 1c2 2s1", open, func(o team) {
		o.register("1c1", "db", "10.1.0.1", "primary")
		o.register("1c2", "web", "10.1.0.2")
		o.policy("db", `"MaxStale":"5s"`)
		time.Sleep(5 * time.Second)
		during := o.outage("1c1")
		o.Down("1c2")
		time.Sleep(30 * time.Second)
		o.op.Send("1c1", "PUT /v1/agent/service/maintenance/db?enable=true&reason=vacuum")
		o.Sever("2", "1")
		time.Sleep(20 * time.Second)
		servers := []string{"1s1", "1s2", "1s3"}
		former := slices.IndexFunc(servers, func(key string) bool { return o.Nodes[key].Store.IsLeader() })
		o.Down(servers[former])
		time.Sleep(20 * time.Second)
		check := func() {
			wantInOrder(o.T, o.op.Run("1c1", "history -health -limit=200", 0), "traffic-policy db", dbFails, dbRecovers,
				"agent of node "+o.Nodes["1c2"].Name+": passing -> critical", "started: vacuum", "datacenter dc2: lost", "is elected")
			scene := o.op.Run("1c1", "history"+at(during), 0, "primary.db.service.consul: no answer", "critical: pool exhausted", "traffic-policy db")
			_, scene, _ = strings.Cut(scene, "Failing in")
			if failing, _, _ := strings.Cut(scene, "\n\n"); strings.Contains(failing, "web") || strings.Count(failing, "\n") != 4 {
				o.T.Errorf("want two names and a check as failing:\n%s", scene)
			}
			o.op.Run("1c1", "history -health -until="+during.Format(time.RFC3339), 0, dbFails, "!"+dbRecovers)
			o.op.Run("1c1", "history", 0, "traffic-policy db", "!check", "!leader", "!missing")
			if plain := o.op.Send("1c1", "GET /v1/history"); strings.Contains(plain, `"check"`) || strings.Contains(plain, `"To"`) {
				o.T.Errorf("the plain list has health: %s", plain)
			}
		}
		check()
		for _, key := range slices.Delete(slices.Clone(servers), former, former+1) {
			o.Must(o.Stop(o.Nodes[key]))
		}
		time.Sleep(time.Minute)
		o.Up(servers...)
		time.Sleep(time.Minute)
		check()
		o.op.Run("1c1", "history"+at(time.Now().Add(-90*time.Second)), 0, "may be missing, because the server")
	})
}

func TestServerThatWasDownListsFailureOnce(t *testing.T) {
	withTeam(t, "1s1 1s2 1s3 1c1", open, func(o team) {
		o.register("1c1", "db", "10.1.0.1")
		time.Sleep(time.Minute)
		began := time.Now()
		o.Down("1s3")
		time.Sleep(20 * time.Second)
		during := o.outage("1c1")
		o.Up("1s3")
		o.Settle()
		time.Sleep(5 * time.Second)
		for _, key := range []string{"1s1", "1s2", "1s3"} {
			out := o.op.Run(key, "history -stale -health -since="+began.Format(time.RFC3339), 0, "!missing", "!about")
			if strings.Count(out, dbFails) != 1 || strings.Count(out, "db.service.consul: no answer") != 1 {
				o.T.Errorf("%s does not list the failure once:\n%s", key, out)
			}
			o.op.Run(key, "history -stale"+at(during), 0, "db.service.consul: no answer", "critical: pool exhausted")
		}
	})
}

func TestDamagedJournal(t *testing.T) {
	withTeam(t, "1s1 1c1", open, func(o team) {
		server := o.Nodes["1s1"]
		journal := filepath.Join(server.Dir(), "health.journal")
		restart := func(meanwhile func()) {
			o.Down("1s1")
			server.AwaitExit()
			meanwhile()
			o.Up("1s1")
			o.Settle()
			time.Sleep(5 * time.Second)
		}
		o.register("1c1", "db", "10.1.0.1")
		time.Sleep(5 * time.Second)
		o.set("1c1", "fail", "db", 2500*time.Millisecond)
		restart(func() {})
		o.op.Run("1c1", "history -health", 0, dbFails)
		if mode := harness.Good(os.Stat(journal))(o.T).Mode(); mode != 0o600 {
			o.T.Errorf("the journal has the mode %v", mode)
		}

		restart(func() {
			text := harness.Good(os.ReadFile(journal))(o.T)
			o.Must(os.WriteFile(journal, text[:len(text)-9], 0o600))
		})
		o.op.Run("1c1", "history -health", 0, dbFails, "may be missing")
		if server.Logs.FilterMessageSnippet("could not read the whole record").Len() != 1 {
			o.T.Error("the log does not report the torn file")
		}

		o.Must(os.Remove(journal), os.MkdirAll(filepath.Join(journal, "in the way"), 0o700))
		o.set("1c1", "pass", "db", time.Minute)
		o.Expect("without a journal", "1s1", "db.service", "NOERROR 10.1.0.1")
		if server.Logs.FilterMessageSnippet("could not save the latest changes of health").Len() != 1 {
			o.T.Error("the log does not report the failed write once")
		}
		o.Must(os.RemoveAll(journal))
		time.Sleep(time.Minute)
		restart(func() {})
		o.op.Run("1c1", "history -health", 0, dbFails, dbRecovers)

		before := harness.Good(os.ReadFile(journal))(o.T)
		time.Sleep(10 * time.Minute)
		if after := harness.Good(os.ReadFile(journal))(o.T); len(after) != len(before) {
			o.T.Errorf("an idle server has written %s", after[min(len(before), len(after)):])
		}
	})
}

func TestRecordNeedsRights(t *testing.T) {
	withTeam(t, "1s1 1c1", closed, func(o team) {
		web := o.with(o.TokenWith("1s1", acl.Policy{Name: "web", Rules: lab.ReadWeb + ` agent_prefix "" { policy = "read" }`}).SecretID)
		o.register("1c1", "db", "10.1.0.1")
		o.register("1c1", "web", "10.1.0.2")
		o.policy("db", `"Meta":{"single":"primary"}`)
		o.keepAsking(10*time.Second, "1c1", "db.service web.service")
		o.set("1c1", "fail", "db", 0)
		o.set("1c1", "fail", "web", 0)
		o.keepAsking(time.Minute, "1c1", "db.service web.service")
		for _, line := range []string{"history -health", "history -at=now"} {
			o.op.Run("1c1", line, 0, "db.service", "web.service", "leader")
			web.op.Run("1c1", line, 0, "web.service", "!db", "!leader")
			web.op.Run("1c1", line+" -name=db -limit=1", 0, "No change was found", "!db", "!only")
		}
		for _, path := range []string{"/v1/agent/dns/failing", "/v1/health/single-tags"} {
			if all, own := o.op.Send("1c1", "GET "+path), web.op.Send("1c1", "GET "+path); !strings.Contains(all, "db") || strings.Contains(own, "db") {
				o.T.Errorf("%s gives %s to root, and %s to the token of web", path, all, own)
			}
		}
	})
}

func TestChecksLogTheirStatus(t *testing.T) {
	withTeam(t, "1s1", open, func(o team) {
		o.register("1s1", "db", "10.1.0.1")
		for _, status := range []string{"pass", "fail", "fail", "warn", "pass"} {
			o.set("1s1", status, "db", time.Second)
		}
		var got []string
		for _, e := range o.Nodes["1s1"].Logs.FilterMessageSnippet("Check is now").All() {
			if got = append(got, e.Level.String()+" "+e.Message); e.ContextMap()["check"] != "db" || e.ContextMap()["service"] != "db" {
				o.T.Errorf("the line has the fields %v", e.ContextMap())
			}
		}
		if want := []string{"warn Check is now critical", "warn Check is now warning", "info Check is now passing"}; !slices.Equal(got, want) {
			o.T.Errorf("got the lines %q, want %q", got, want)
		}
	})
}

func TestSlipsInTimes(t *testing.T) {
	withTeam(t, "1s1", open, func(o team) {
		for flags, want := range map[string]string{
			"-at=1402": "give a time such as", "-at=2099-01-01": "in the future", "-at=40d": "more than 30 days", "-at=1h -since=2h": "cannot be combined",
			"-since=1h -until=2h": "until is before since", "-health -kind=checks": "no kind", "-at=yesterday 14:02": "Quote a time",
		} {
			o.op.Run("1s1", "history "+flags, 1, want)
		}
	})
}

func TestPageShowsScene(t *testing.T) {
	withTeam(t, "1s1", func(string) string { return `ui_config { enabled = true }` }, func(o team) {
		o.register("1s1", "db", "10.1.0.1")
		time.Sleep(5 * time.Second)
		during := o.outage("1s1").In(time.FixedZone("", 3600))
		page := o.op.Send("1s1", "GET /ui/dc1/changes?zone=%2B01:00&at="+during.Format("2006-01-02T15:04:05"))
		failing, changes, _ := strings.Cut(page, "Changes within ten minutes")
		if !strings.Contains(failing, "db.service.consul: no answer") || !strings.Contains(changes, "pool exhausted") {
			o.T.Errorf("the page lacks the failure:\n%s", page)
		}
		if _, page = o.Nodes["1s1"].Send("", "GET /ui/dc1/changes?at=2099-01-01T14:02"); !strings.Contains(page, "in the future") {
			o.T.Errorf("the page accepts a time in the future:\n%s", page)
		}
	})
}
