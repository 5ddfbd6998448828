package agent

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"go.uber.org/zap"

	"consul.internal/model/definition"
)

// PortRange is an inclusive range of ports that the agent may assign. It is empty if Min is 0.
type PortRange struct{ Min, Max int }

// assignedPort records a port assigned to a sidecar or to one of its exposed checks.
type assignedPort struct {
	Sidecar string // the sidecar's service ID
	Check   string `json:",omitempty"`
	Port    int
}

// savedPorts is the on-disk form of the port assignments.
type savedPorts struct {
	Format int
	Ports  []assignedPort
}

// ports assigns ports to sidecars. Assignments are persisted, because other agents keep using the
// last known ports while the servers are unreachable.
type ports struct {
	files *files
	state *state // nil when only validating a configuration

	// planning is held from the call to take until the sidecar is registered. A reload holds it
	// exclusively, because it releases the unused ports of every sidecar.
	planning sync.RWMutex

	mu       sync.Mutex
	assigned []assignedPort
}

func (p *ports) path() string { return filepath.Join(p.files.dir, "sidecar-ports") }

func (p *ports) load() {
	if p.files.dir == "" {
		return
	}
	var saved savedPorts
	data, err := os.ReadFile(p.path())
	if err == nil {
		err = readSaved(data, &saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		p.files.log.Warn("Could not read the saved ports of sidecars; ports are assigned again and may change",
			zap.String("file", p.path()), zap.Error(err))
	}
	p.assigned = saved.Ports
}

// save queues the assignments for writing. mu must be held.
func (p *ports) save() error { return p.files.write(p.path(), savedPorts{fileFormat, p.assigned}) }

// take assigns a port to a sidecar or its check: the previous port if possible, otherwise the
// lowest free one. It skips the reserved ports, which definitions set explicitly.
func (p *ports) take(sidecar, check string, from PortRange, reserved map[int]bool) (int, error) {
	busy := maps.Clone(reserved)
	if p.state != nil {
		for id, e := range p.state.allServices() {
			busy[e.service.Port] = busy[e.service.Port] || id != sidecar
			for _, path := range definition.ExposedPaths(&e.service.Proxy) {
				busy[path.ListenerPort] = true
			}
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	own := func(a assignedPort) bool { return a.Sidecar == sidecar && a.Check == check }
	for _, a := range p.assigned {
		if own(a) && a.Port >= from.Min && a.Port <= from.Max && !reserved[a.Port] {
			return a.Port, nil
		}
		busy[a.Port] = true
	}
	for port := from.Min; port > 0 && port <= from.Max; port++ {
		if !busy[port] {
			p.assigned = append(slices.DeleteFunc(p.assigned, own), assignedPort{sidecar, check, port})
			return port, p.save()
		}
	}
	keys := "ports.sidecar_min_port and sidecar_max_port"
	if check != "" {
		keys = "ports.expose_min_port and expose_max_port"
	}
	return 0, fmt.Errorf("no port provided for %q and none left in the configured range [%d, %d]: see %s",
		cmp.Or(check, sidecar), from.Min, from.Max, keys)
}

// release frees the ports that the given sidecars no longer use. A sidecar that is not registered loses all its ports. If ids is
// empty, release considers every sidecar.
func (p *ports) release(ids ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := len(p.assigned)
	p.assigned = slices.DeleteFunc(p.assigned, func(a assignedPort) bool {
		if len(ids) > 0 && !slices.Contains(ids, a.Sidecar) {
			return false
		}
		e, ok := p.state.service(a.Sidecar)
		return !ok || e.sidecar == nil || (e.service.Port != a.Port &&
			!slices.ContainsFunc(e.sidecar.Checks, func(x definition.ExposedPath) bool { return x.ListenerPort == a.Port }))
	})
	if len(p.assigned) < before {
		_ = p.save() // encoding integers and strings cannot fail
	}
}
