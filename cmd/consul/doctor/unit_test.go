package doctor

import (
	"context"
	"testing"

	"consul.internal/cmd/consul/agentunit"
	"consul.internal/configs"
)

func TestAgentMustRun(t *testing.T) {
	for name, tt := range map[string]struct {
		dir, active, enabled     string // active is empty without systemd
		hasRun, enrolled, isBare bool
		level                    Level
		text                     string
	}{
		"before the first start":  {dir: "/etc/consul.d", active: "inactive", enabled: "disabled", level: OK, text: "no agent has been started"},
		"not set up, as a gate":   {dir: "/etc/consul.d", isBare: true, level: Fault, text: "is not set up"},
		"has run before":          {dir: "/srv/a", hasRun: true, level: Fault, text: "is set up, but no agent runs"},
		"enrolled, never started": {dir: "/srv/a", enrolled: true, level: Fault, text: "is set up, but no agent runs"},
		"enabled and stopped":     {dir: "/etc/consul.d/", active: "inactive", enabled: "enabled", level: Fault, text: "unit consul is stopped"},
		"first start has failed":  {dir: "/etc/consul@a.d", active: "failed", level: Fault, text: `unit consul@a is "failed"`},
		"restarts over and over":  {dir: "/etc/consul.d", active: "activating", level: Fault, text: `"activating"`},
		"waits before a restart":  {dir: "/etc/consul.d", active: "deactivating", level: Fault, text: `"deactivating"`},
		"runs at another address": {dir: "/etc/consul.d", active: "active", level: Fault, text: "no agent answers at the HTTP address"},
		"another agent's unit":    {dir: "/etc/consul.data", active: "failed", level: OK, text: "no agent has been started"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWard(t)
			p := w.withUnit(tt.dir, tt.active, tt.enabled)
			p.unnamed = tt.isBare
			if tt.hasRun {
				w.write(w.dir+"/node-id", "id-1")
			}
			if tt.enrolled {
				p.Paths.IdentityDir = w.dir + "-identity"
			}
			p.noAgent(t.Context())
			wantFinding(t, findings(p.found), "agent", tt.level, tt.text)
		})
	}
}

// withUnit returns a checker of the files in dir, on a machine whose systemctl gives the answers.
func (w *ward) withUnit(dir, active, enabled string) *checker {
	w.m.systemctl = func(_ context.Context, question, unit string) string {
		if unit == "" {
			return ""
		}
		return map[string]string{"is-active": active, "is-enabled": enabled}[question]
	}
	p := &checker{machine: w.m, Settings: new(configs.Settings)}
	p.Paths.Config, p.Paths.DataDir = []string{dir}, w.dir
	return p
}

func TestDeadAgentFailsTheCommand(t *testing.T) {
	w := newWard(t)
	w.write(w.dir+"/node-id", "id-1")
	code, found := w.run()
	if code != 1 {
		t.Errorf("exit %d, want 1: %+v", code, found)
	}
	wantFinding(t, found, "agent", Fault, "no agent runs")
}

func TestUnitMustStartAgain(t *testing.T) {
	for enabled, want := range map[string]string{"enabled": "", "disabled": "after a reboot", "masked": "is masked"} {
		p := newWard(t).withUnit("/etc/consul.d", "active", enabled)
		p.show(agentunit.CheckBoot(t.Context(), p.systemctl, "consul"))
		if want != "" {
			wantFinding(t, findings(p.found), "agent", Fault, want)
		} else if len(p.found) > 0 {
			t.Errorf("an enabled unit has the findings %+v", findings(p.found))
		}
	}
}

func TestOtherUserIsToldToUseSudo(t *testing.T) {
	w := newWard(t)
	w.m.euid = 1000
	w.m.userOf = func(context.Context, string) *agentunit.User { return &agentunit.User{Name: "consul", UID: 4711} }
	p := &checker{machine: w.m}
	p.readFiles(t.Context(), &configs.Input{Files: []string{"/etc/consul@test.d"}, CheckOnly: true})
	if len(p.found) != 1 || findings(p.found)[0].Remedy != "run: sudo consul doctor" {
		t.Errorf("got %+v, want only the advice to use sudo", findings(p.found))
	}
	wantFinding(t, findings(p.found), "rights", Fault, "was not checked")
}
