package lan

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap/zaptest"

	"consul.internal/gossip"
	"consul.internal/internal/boottime"
	"consul.internal/model/trust"
	"consul.internal/test/harness"
)

// ledger is an Enrolment that trusts one server.
type ledger struct {
	server string
	epoch  trust.Epoch
}

func (l *ledger) Trusts(server string) bool { return server == l.server }
func (l *ledger) Epoch() trust.Epoch        { return l.epoch }

// machine starts the home of an agent again and again, with one data directory.
type machine struct {
	*home
	t    *testing.T
	cfg  Config
	deps Deps
}

// withClient runs test for a client agent whose cluster X has just answered.
func withClient(t *testing.T, test func(*machine)) {
	synctest.Test(t, func(t *testing.T) {
		m := &machine{t: t, cfg: Config{Identity: Identity{Datacenter: "dc1"}, DataDir: t.TempDir()}, deps: Deps{Logger: zaptest.NewLogger(t)}}
		m.cfg.RetryJoin = []string{"a", "provider=aws secret_access_key=hunter2"}
		m.start()
		m.meet("a", "X")
		m.noteAnswer(time.Now(), 0)
		m.save()
		test(m)
	})
}

func (m *machine) start() { m.home = newHome(m.cfg, m.deps) }

func (m *machine) write(name, content string) {
	harness.Write(m.t, filepath.Join(m.cfg.DataDir, name), content)
}

func TestSuccessorIsYoungerThanSilence(t *testing.T) {
	const hour = time.Hour
	for name, tt := range map[string]struct {
		steps func(*machine)
		age   time.Duration
		want  bool
	}{
		"founded after the last answer":  {func(*machine) {}, hour - time.Second, true},
		"founded before the last answer": {func(*machine) {}, hour + time.Second, false},
		"younger, after a restart":       {(*machine).start, hour - time.Second, true},
		"older, after a restart":         {(*machine).start, hour + time.Second, false},
		"retry_join has changed":         {func(m *machine) { m.cfg.RetryJoin = []string{"b"}; m.start() }, 9 * hour, true},
		"retry_join is reordered": {func(m *machine) {
			m.cfg.RetryJoin[0], m.cfg.RetryJoin[1] = m.cfg.RetryJoin[1], m.cfg.RetryJoin[0]
			m.start()
		}, 9 * hour, false},
		"told to join":          {(*machine).noteJoin, 9 * hour, true},
		"told to join long ago": {func(m *machine) { m.noteJoin(); time.Sleep(joinWaiver) }, 9 * hour, false},
		"answered since the join": {func(m *machine) {
			m.noteJoin()
			time.Sleep(time.Second)
			m.noteAnswer(time.Now(), 0)
		}, 9 * hour, false},
		"the site was rebuilt": {func(m *machine) { m.deps.Enrolment = &ledger{epoch: 1}; m.start() }, 9 * hour, true},
		"the machine has slept": {func(m *machine) {
			m.clock = func(time.Time) time.Duration { return 8 * hour }
		}, 9*hour - time.Second, true},
		"the clock was set back": {func(m *machine) {
			m.noteAnswer(time.Now().Add(24*hour), 0)
			m.save()
			m.start()
		}, time.Minute, false},
	} {
		t.Run(name, func(t *testing.T) {
			withClient(t, func(m *machine) {
				time.Sleep(hour)
				tt.steps(m)
				if got := m.isSuccessor(tt.age); got != tt.want || m.cluster() != "X" {
					t.Errorf("isSuccessor(%v) is %t with the home %q, want %t with X", tt.age, got, m.cluster(), tt.want)
				}
			})
		})
	}
}

func TestClientRemembersItsHome(t *testing.T) {
	const ofRelease8 = `{"ID":"X","Servers":["a"],"Foreign":null}`
	servers := string(harness.Good(json.Marshal([]Server{{Name: "a", Datacenter: "dc1", Cluster: "X"}}))(t))
	for name, tt := range map[string]struct {
		steps func(*machine)
		want  string
	}{
		"restart":                     {func(*machine) {}, "X"},
		"leave":                       {func(m *machine) { harness.Must(m.t, m.forget()); m.save() }, ""},
		"signal":                      {(*machine).noteLeave, "X"},
		"signal and repointing":       {func(m *machine) { m.noteLeave(); m.cfg.RetryJoin = []string{"b"} }, ""},
		"signal and one more address": {func(m *machine) { m.noteLeave(); m.cfg.RetryJoin = []string{"b", "a"} }, "X"},
		"signal and a new name":       {func(m *machine) { m.noteLeave(); m.cfg.Identity.Name = "copy" }, ""},
		"another datacenter":          {func(m *machine) { m.cfg.Identity.Datacenter = "dc2" }, ""},
		"as an empty server":          {func(m *machine) { m.cfg.Identity.Server = true }, ""},
		"damaged file":                {func(m *machine) { m.write("cluster.json", `{"ID":"X",`) }, ""},
		"upgrade":                     {func(m *machine) { m.write("cluster.json", ofRelease8); m.write(serversFileName, servers) }, "X"},
		"upgrade after a leave":       {func(m *machine) { m.write("cluster.json", ofRelease8) }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			withClient(t, func(m *machine) {
				tt.steps(m)
				if m.start(); m.cluster() != tt.want {
					t.Errorf("the home is %q, want %q", m.cluster(), tt.want)
				}
			})
		})
	}
}

func TestClientRemembersFormerHome(t *testing.T) {
	reboot := func(m *machine) { m.noteLeave(); m.start() }
	for name, tt := range map[string]struct {
		steps func(*machine)
		want  bool
	}{
		"still running":          {func(*machine) {}, true},
		"reboot":                 {reboot, true},
		"power cut":              {(*machine).start, false},
		"a day later":            {func(*machine) { time.Sleep(formerMemory) }, false},
		"reboot and a day later": {func(m *machine) { reboot(m); time.Sleep(formerMemory) }, false},
		"a day and a move later": {func(m *machine) { time.Sleep(formerMemory); m.move("Z") }, false},
	} {
		t.Run(name, func(t *testing.T) {
			withClient(t, func(m *machine) {
				m.move("Y")
				time.Sleep(time.Minute)
				if tt.steps(m); m.wasHome("X") != tt.want {
					t.Errorf("wasHome(X) is %t, want %t", !tt.want, tt.want)
				}
			})
		})
	}
}

func TestHomeFileHasNoCredentials(t *testing.T) {
	withClient(t, func(m *machine) {
		if data := harness.Good(os.ReadFile(m.file.path))(t); strings.Contains(string(data), "hunter2") {
			t.Errorf("cluster.json is %s, want it without the secret of retry_join", data)
		}
	})
}

func TestEnrolledAgentTakesTrustedHome(t *testing.T) {
	h := newHome(Config{}, Deps{Enrolment: &ledger{server: "b"}})
	for _, step := range []struct{ server, cluster, want string }{{"a", "X", ""}, {"b", "Y", "Y"}, {"b", "Z", "Y"}} {
		h.admits(gossip.Member{Name: step.server, Tags: map[string]string{"role": RoleServer, gossip.TagCluster: step.cluster}}, false)
		if h.cluster() != step.want {
			t.Errorf("after %s of %s, the home is %q, want %q", step.server, step.cluster, h.cluster(), step.want)
		}
	}
}

func TestServerAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &machine{t: t, cfg: Config{Identity: Identity{Server: true}, DataDir: t.TempDir()}, deps: Deps{Logger: zaptest.NewLogger(t)}}
		for _, step := range []struct {
			what string
			do   func()
			want time.Duration
		}{
			{"it has joined a cluster", func() { m.start(); m.setData(Data{Cluster: "X", Restored: 7}) }, boottime.UnknownAge},
			{"it has got a snapshot", func() { m.noteRestore(7) }, boottime.UnknownAge},
			{"a restore", func() { m.noteRestore(9) }, time.Minute},
			{"a restart", func() { m.cfg.Data = Data{Cluster: "X", Restored: 9}; m.start(); m.noteRestore(9) }, 2 * time.Minute},
			{"a join", func() { m.noteJoin() }, time.Minute},
			{"it has data of release 0.8.0", func() { m.cfg.Data = Data{Cluster: "Y"}; m.start() }, boottime.UnknownAge},
			{"it has founded a cluster", func() { m.cfg.Data = Data{Cluster: "Z", Founded: true}; m.start() }, time.Minute},
		} {
			step.do()
			if time.Sleep(time.Minute); m.age() != step.want {
				t.Errorf("a minute after %s, the age is %v, want %v", step.what, m.age(), step.want)
			}
		}
	})
}
