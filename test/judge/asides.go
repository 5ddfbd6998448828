package judge

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/configs"
	"consul.internal/daemon"
	"consul.internal/test/judge/model"
	"consul.internal/test/lab"
)

// This file runs the machines beside those of the layout: extra machines, former servers, rehearsals and copies. No fault picks
// them, and package model does not judge their answers. Each shares the cuts of its anchor, which is a machine of the layout.

// newAside connects an empty machine.
func (w *world) newAside(name string, anchor *machine) *machine {
	m := w.unpluggedAside(name, anchor.DC)
	w.placeBeside(m, anchor)
	return m
}

// unpluggedAside returns an empty machine, whose interface has an address that none has had.
func (w *world) unpluggedAside(name string, dc model.Datacenter) *machine {
	w.asides++
	m := &machine{Agent: model.Agent{Name: name, DC: dc}, index: len(w.machines) + w.asides, node: name, home: name}
	m.nic.Store(new(netip.AddrFrom4([4]byte{10, 0, byte(100 + w.asides>>8), byte(w.asides)})))
	return m
}

func (w *world) placeBeside(m, anchor *machine) {
	m.ip = m.nic.Load().String()
	m.host = w.net.Host(m.ip)
	m.host.Up()
	w.change(func() {
		w.beside = append(w.beside, m)
		anchor.beside = append(anchor.beside, m.ip)
		w.wireAll(anchor)
	})
}

// asideArguments returns the command line of an agent that has only the files of its enrolment.
func (w *world) asideArguments(m *machine, e *identity.EnrolResult) []string {
	return append(w.hostArguments(m), "-hcl", e.Config(w.identityDir(m)))
}

// argumentsLike returns the command line of an agent without enrolment, which uses the certificate of a machine of the layout.
func (w *world) argumentsLike(m, like *machine) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	args, paths := w.hostArguments(m), strings.NewReplacer(w.dataDir(m), w.dataDir(like))
	for _, arg := range w.handWritten(m) {
		args = append(args, paths.Replace(arg))
	}
	return args
}

// startAside starts an agent with m.args.
func (w *world) startAside(m *machine) error {
	load := func() (*configs.Settings, error) {
		settings, _, err := configs.Load(m.args, m.system())
		return settings, err
	}
	settings, err := load()
	if err != nil {
		return fmt.Errorf("the configuration of %s is refused: %w", m, err)
	}
	opts := daemon.Options{
		Logger: w.agentLog(m), Network: m.host, Host: m.system(), WallClock: m.wallClock,
		Clock: func(time.Time) time.Duration { return 0 },
	}
	opened, err := lab.Open(w.t.Context(), settings, opts, load)
	if err != nil {
		return fmt.Errorf("%s does not start: %w", m, err)
	}
	w.change(func() { m.agent = newAgent(opened) })
	return nil
}

// stopAside ends an agent. The host stays up, because the judge goes on trying the machine's certificate from there.
func (w *world) stopAside(m *machine) {
	w.kill(m, false)
	m.closing.Wait()
	m.host.Up()
}

// stopExtras stops all agents beside those of the layout.
func (w *world) stopExtras() {
	for _, m := range w.beside {
		if w.running(m) != nil {
			w.stopAside(m)
		}
	}
}

func (w *world) runningExtras() []*extra {
	return slices.DeleteFunc(slices.Clone(w.enrolment.extras), func(x *extra) bool { return w.running(x.machine) == nil })
}
