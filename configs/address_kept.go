package configs

import (
	"encoding/json"
	"maps"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"consul.internal/internal/durable"
	"consul.internal/internal/untrusted"
)

// A template, or a bind_addr of 0.0.0.0, chooses among the machine's addresses. The choice can change when the machine gains an address,
// although other machines can still reach only the original address. The agent therefore saves the address that each value resolved to, and
// keeps that address while the machine has it. An edited value has no entry, so it is evaluated again.
//
// For example, {{ GetInterfaceIP `^eth0$` }} resolved to 10.0.0.2/24, and eth0 then gains 10.9.0.2/16, which the template prefers. The
// agent keeps 10.0.0.2. If DHCP later replaces that address with 10.0.0.7/24, the agent uses 10.0.0.7, because it is in the same subnet.

const (
	keptFile = "addresses.json"
	// These are the size limits of keptFile, and of serf's snapshot of the largest pool.
	maxKeptFile, maxSerfSnapshot = 1 << 20, 16 << 20
)

// chosenAddrs maps the values of address keys to the addresses that they resolved to.
type chosenAddrs map[string]netip.Addr

// InterfaceTemplate returns the value of bind_addr that follows the address of an interface.
func InterfaceTemplate(name string) string {
	return "{{ GetInterfaceIP `^" + regexp.QuoteMeta(name) + "$` }}"
}

// SaveAddresses stores the chosen addresses in data_dir, for the next start.
func (s *Settings) SaveAddresses() error {
	if s.Dev || s.Paths.DataDir == "" || maps.Equal(readChosen(s.Paths.DataDir), s.Addresses.chosen) {
		return nil
	}
	text, err := json.Marshal(s.Addresses.chosen)
	if err != nil {
		return err
	}
	return durable.WriteFile(filepath.Join(s.Paths.DataDir, keptFile), text)
}

// FirstChoice returns the name and content of a file in data_dir that makes an agent start at addr, as if value had resolved to addr.
func FirstChoice(value string, addr netip.Addr) (name string, text []byte) {
	text, _ = json.Marshal(chosenAddrs{value: addr}) // an address always has a text
	return keptFile, text
}

// Missing returns an address from the last run that the machine no longer has, if its replacement is in another subnet.
// During a boot, such an address may only be late. Otherwise Missing returns the zero Addr.
func (a *Addresses) Missing() netip.Addr { return a.missing }

// readChosen returns the saved choices, or nil if the file is missing or damaged. The values are then evaluated again.
func readChosen(dataDir string) (c chosenAddrs) {
	if json.Unmarshal(readDataFile(filepath.Join(dataDir, keptFile), maxKeptFile), &c) != nil {
		return nil
	}
	return c
}

// readDataFile returns nil if the file cannot be read. Root's commands also read these files, which the agent's user owns.
func readDataFile(path string, limit int64) []byte {
	text, _ := untrusted.ReadFile(path, limit)
	return text
}

// recall reads what the agent's last run has chosen.
func (r *locator) recall(dataDir, node string) {
	if r.last = readChosen(dataDir); r.last != nil {
		return
	}
	// Release 0.4.0 saved no choice, but serf's snapshot has the node's address. It can only have come from bind_addr.
	bind := value(r.f.BindAddr)
	if !isTemplate(bind) || named4or6(r.f.AdvertiseAddr) {
		return
	}
	var last netip.AddrPort
	for line := range strings.Lines(string(readDataFile(filepath.Join(dataDir, "serf", "local.snapshot"), maxSerfSnapshot))) {
		if at, ok := strings.CutPrefix(strings.TrimSpace(line), "alive: "+node+" "); ok {
			last, _ = netip.ParseAddrPort(at)
		}
	}
	if bind == InterfaceTemplate(holder(r.interfaces(), last.Addr()).Name) {
		r.last = chosenAddrs{bind: Lasting(r.interfaces(), last.Addr())}
	}
}

// keep returns the address that value resolved to in the last run, if the machine still has that address. Otherwise it calls choose.
// fixed is true if the value is a literal address, which is replaced only if it is temporary.
func (r *locator) keep(value string, fixed bool, choose func() netip.Addr) netip.Addr {
	last := r.last[value]
	if last.IsValid() && slices.Contains(r.own(holder(r.interfaces(), last)), last) {
		return r.note(value, last)
	}
	given := choose()
	if !given.IsValid() || (fixed && given.Is4()) { // the interfaces need not be read
		return given
	}
	a := Lasting(r.interfaces(), given)
	if fixed && a == given {
		return a
	}
	if i := holder(r.interfaces(), a); last.IsValid() && slices.Contains(r.own(i), a) {
		a = i.closest(append([]netip.Addr{a}, r.own(i)...), last)
		if i.closeness(a, last) < sameSubnet {
			r.missing = last
		}
	}
	return r.note(value, a)
}

func (r *locator) note(value string, a netip.Addr) netip.Addr {
	if r.chosen == nil {
		r.chosen = chosenAddrs{}
	}
	r.chosen[value] = a
	return a
}

// own returns the addresses of an interface that the agent can use.
func (r *locator) own(i Interface) []netip.Addr { return slices.DeleteFunc(i.Stable(), r.isShared) }
