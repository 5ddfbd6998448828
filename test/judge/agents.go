package judge

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"go.uber.org/zap"

	"consul.internal/configs"
	"consul.internal/daemon"
	"consul.internal/test/judge/model"
	"consul.internal/test/lab"
)

// This file configures, starts and kills the agents.

func (w *world) dataDir(m *machine) string { return filepath.Join(w.dir, m.home) }

// hostArguments returns the flags that fit an agent to its simulated machine.
func (w *world) hostArguments(m *machine) []string {
	return []string{"-node-id=" + m.id(), "-bind=0.0.0.0", "-recursor=" + recursorIP, "-data-dir=" + w.dataDir(m)}
}

// arguments returns the command line of an agent. An enrolled one gets all that concerns its cluster from the product.
func (w *world) arguments(m *machine) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	args := w.hostArguments(m)
	if w.layout.Enrolled {
		args = append(args, "-hcl", m.enrolled.Config(w.identityDir(m)))
	} else {
		args = append(args, w.handWritten(m)...)
	}
	if w.layout.Proxied {
		args = append(args, "-hcl", fmt.Sprintf("ports { http_steered = %d }", steeredPort))
	}
	if m.restore != "" {
		args = append(args, "-restore="+m.restore)
	}
	if m.Server && !w.rareSnapshots {
		args = append(args, "-hcl", frequentSnapshots)
	}
	if m.Server && w.layout.Compacted {
		args = append(args, "-hcl", shortLog)
	}
	if !m.Server {
		args = append(args, "-hcl", fmt.Sprintf(`services { name = "job", address = "%s", check { id = "job", ttl = "%s" } }`, m.Checked, model.CheckTTL))
	}
	return append(args, w.listedArgument(m), "-hcl", w.namer(m.DC).visitorSettings(), "-hcl", fmt.Sprintf(`
		services { name = %q, address = "%s" }
		locality { region = %q, zone = %q }`, model.PresenceService, m.Presence, m.Region, m.Zone))
}

// handWritten returns the settings of a cluster that is built by hand. The caller holds w.mu.
func (w *world) handWritten(m *machine) []string {
	var serverTokens string
	args := []string{"-node=" + m.node, "-datacenter=" + m.DC.String()}
	for _, s := range w.where(func(s *machine) bool { return s.Server && s != m }) {
		if s.DC == m.DC {
			args = append(args, "-retry-join="+cmp.Or(m.repointed, s.ip))
		} else if m.Server && !w.linked(m) && !w.linked(s) {
			args = append(args, "-retry-join-wan="+s.ip)
		}
	}
	if m.Server {
		args = append(args, "-server", fmt.Sprintf("-bootstrap-expect=%d", len(w.servers(m.DC))))
		if w.equipped[m.DC] {
			serverTokens = fmt.Sprintf("replication = %q\n", w.replicationToken(m.DC))
		}
		if m.DC == dc1 {
			serverTokens += fmt.Sprintf("initial_management = %q", rootToken)
		}
	}
	if w.layout.TLS {
		args = append(args, "-hcl", w.linkSettings(m))
	}
	if w.layout.Encrypted {
		args = append(args, "-encrypt="+gossipKey(w.rotations))
	}
	return append(args, "-hcl", fmt.Sprintf(`
		primary_datacenter = %q
		acl {
			enabled = true
			default_policy = "deny"
			enable_token_replication = %t
			tokens {
				agent = %q
				config_file_service_registration = %[3]q
				dns = %q
				%s
			}
		}`, dc1, w.layout.Replicates || (m.DC != dc1 && w.copies[m.DC]), rootToken, cmp.Or(m.outdatedToken, m.token), serverTokens))
}

// load reads the configuration of a machine.
func (w *world) load(m *machine) (*configs.Settings, error) {
	settings, _, err := configs.Load(w.arguments(m), m.system())
	return settings, err
}

// start starts the agent of a machine.
func (w *world) start(m *machine) {
	m.closing.Wait()
	w.requestListing(m)
	settings, err := w.load(m)
	if err != nil {
		w.abort(Simulation, "the configuration of %s is refused: %v", m.Name, err)
	}
	m.restore, m.joins, m.awaitsRestart = "", nil, false
	m.args = w.arguments(m)
	for _, s := range w.servers(m.DC) {
		if !w.layout.Enrolled || slices.Contains(m.enrolled.Join, fmt.Sprintf("%s:%d", s.ip, lanPort)) {
			m.joins = append(m.joins, s.ip)
		}
	}
	w.open(m, settings, nil)
}

// open starts an agent with some settings. move is the error with which the former one has ended; optional.
func (w *world) open(m *machine, settings *configs.Settings, move *daemon.Move) {
	m.host.Up()
	m.host.Thaw()
	opts := daemon.Options{
		Logger: w.agentLog(m), Network: dialRecorder{m.host, w, m.index}, Host: m.system(), Move: move, WallClock: m.wallClock,
		Clock: func(time.Time) time.Duration { return time.Duration(m.slept.Load()) },
	}
	opened, err := lab.Open(w.t.Context(), settings, opts, func() (*configs.Settings, error) { return w.load(m) })
	if err != nil {
		w.abort(G11, "%s does not start: %v", m.Name, err)
	}
	agent := newAgent(opened)
	if w.layout.isBranch(m.DC) {
		agent.branch = m.DC
	}
	if m.Server {
		w.watchCatalog(m, agent)
	}
	w.change(func() {
		m.agent, m.departing, m.announced = agent, m.revoked, 0
		if m.Server && m.starts > 0 && agent.Store.Index() == 0 { // an interrupted repair leaves an empty disk (docs/reference/resolver.md)
			m.resets++
		}
		m.starts++
	})
}

// kill ends an agent. Its connections are reset, unless the whole machine goes silent.
func (w *world) kill(m *machine, silent bool) {
	agent := m.agent
	if silent {
		m.host.Freeze()
	} else {
		m.host.Down()
	}
	w.change(func() { m.agent = nil })
	m.closing.Go(func() {
		if err := agent.Close(); err != nil {
			w.log.Named("judge").Warn("could not close a killed agent", zap.String("node", m.Name), zap.Error(err))
		}
	})
}
