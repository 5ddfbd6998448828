package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// resolverChange makes the machine use the agent for DNS, as docs/guides/forwarding.md and docs/guides/resolver.md do by hand.
// The zero value changes nothing.
type resolverChange struct {
	file      string   // the drop-in of systemd-resolved, or else resolv.conf
	resolved  bool     // the machine uses systemd-resolved
	recursors []string // the machine's present name servers
}

// planResolver examines the machine whose /etc and /run are below root.
func planResolver(root string) (resolverChange, error) {
	const byHand = ": leave out -resolver, and see docs/guides/forwarding.md"
	path := filepath.Join(root, "etc/resolv.conf")
	servers := nameservers(path)
	if slices.Contains(servers, "127.0.0.53") {
		servers = slices.DeleteFunc(nameservers(filepath.Join(root, "run/systemd/resolve/resolv.conf")), isLoopback)
		return resolverChange{filepath.Join(root, "etc/systemd/resolved.conf.d/consul.conf"), true, servers}, nil
	}
	if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() {
		return resolverChange{}, errors.New("/etc/resolv.conf is missing, or is a link to another program's file" + byHand)
	}
	servers = slices.DeleteFunc(servers, func(s string) bool { return s == "127.0.0.1" && hasOwnLines(path) })
	if slices.ContainsFunc(servers, isLoopback) {
		return resolverChange{}, errors.New("/etc/resolv.conf names another resolver on this machine" + byHand)
	}
	return resolverChange{path, false, servers}, nil
}

// ownLines go to the top of resolv.conf. The former servers stay below, and answer while the agent is stopped.
const ownLines = "# The consul agent\nnameserver 127.0.0.1\n"

func hasOwnLines(path string) bool {
	text, _ := os.ReadFile(path) // a missing file has none
	return strings.Contains(string(text), ownLines)
}

// nameservers leaves out link-local addresses, which cannot be recursors.
func nameservers(path string) (all []string) {
	text, _ := os.ReadFile(path) // a missing file has none
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == "nameserver" {
			if addr, err := netip.ParseAddr(f[1]); err == nil && addr.Zone() == "" {
				all = append(all, f[1])
			}
		}
	}
	return all
}

// config returns the agent's part of the change.
func (r resolverChange) config() (text string) {
	if len(r.recursors) > 0 {
		text = "\nrecursors = [\"" + strings.Join(r.recursors, `", "`) + "\"]\n"
	}
	if r.file != "" && !r.resolved {
		text += "\nports {\n  dns = 53\n}\n"
	}
	return text
}

// apply makes the machine's part of the change, once the agent answers.
func (r resolverChange) apply(ctx context.Context, agent netip.AddrPort, domain string) error {
	if agent.Addr().IsUnspecified() {
		agent = netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), agent.Port())
	}
	switch {
	case r.file == "", hasOwnLines(r.file):
		return nil
	case r.resolved:
		dir := filepath.Dir(r.file)
		text := fmt.Sprintf("[Resolve]\nDNS=\nDNS=%s\nDNSSEC=false\nDomains=~%s\n", agent, domain)
		if err := cmp.Or(os.MkdirAll(dir, 0o755), os.Chmod(dir, 0o755), r.write(text)); err != nil {
			return err
		}
		return systemctl(ctx, "restart", "systemd-resolved")
	case agent.String() != "127.0.0.1:53":
		return fmt.Errorf("the agent answers DNS at %s, and not at 127.0.0.1:53: leave out -resolver, and see docs/guides/forwarding.md", agent)
	}
	former, err := os.ReadFile(r.file)
	if err != nil {
		return err
	}
	return r.write(ownLines + string(former))
}

func (r resolverChange) write(text string) error {
	return writeAs(r.file, strings.NewReader(text), 0o644, sameOwner, sameOwner)
}
