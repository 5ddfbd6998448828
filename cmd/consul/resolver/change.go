package resolver

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"consul.internal/dnsserver/routing"
	"consul.internal/internal/durable"
)

const (
	recursorsFile = configDir + "/" + ConfigName
	// These two files keep network managers from configuring the link, or from removing its address.
	networkManagerFile = "/etc/NetworkManager/conf.d/consul-dns.conf"
	networkdFile       = "/etc/systemd/network/00-consul-dns.network"

	writtenBy = "# Written by \"consul resolver on\", and removed by \"consul resolver off\".\n"
)

// files maps the names of files to their content. The content "" means that the file does not exist.
type files map[string]string

// allOff returns the files of a machine whose resolver is off, except for those that the operator owns.
func allOff() files {
	return files{routing.LinkRequest(dataDir): "", routing.PortRequest(dataDir): "", recursorsFile: "", networkManagerFile: "", networkdFile: ""}
}

// change writes the files that differ, and makes the machine's programs use them.
// It returns the files' former content, even after an error. If tellAgent is false, the agent reads its files at the next start.
func (m *Machine) change(ctx context.Context, want files, tellAgent bool) (former files, _ error) {
	former = files{}
	// Reverse order puts the requests in /var first, so that "consul resolver off" and "consul doctor" can detect an interrupted change.
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(want))) {
		if m.read(name) == want[name] {
			continue
		}
		text := m.read(name)
		if err := m.write(name, want[name]); err != nil {
			return former, err
		}
		former[name] = text
		switch {
		case want[name] == "":
			m.say("Removed %s.", name)
		case text == "":
			m.say("Wrote %s.", name)
		default:
			m.say("Changed %s.", name)
		}
	}
	changed := func(name string) bool { _, ok := former[name]; return ok }
	if changed(networkManagerFile) && m.active(ctx, "NetworkManager.service") {
		_ = m.systemctl(ctx, "reload", "NetworkManager.service") // its udev rules leave a veth alone too
	}
	if changed(networkdFile) && m.exists(networkdFile) && m.active(ctx, "systemd-networkd.service") && m.networkdWantsLink(ctx) {
		_, _ = m.Run(ctx, "networkctl", "reload") // the lookups show whether it has taken the link
	}
	var agentErr, resolvedErr error
	if tellAgent && m.active(ctx, agentUnit) {
		if changed(routing.PortRequest(dataDir)) {
			m.say("Restarting the agent.")
			agentErr = m.systemctl(ctx, "restart", agentUnit)
		} else if changed(recursorsFile) || changed(enrolmentFile) {
			agentErr = m.systemctl(ctx, "reload", agentUnit)
		}
	}
	linkErr := m.switchLink(ctx, changed(routing.LinkRequest(dataDir)))
	if changed(dropIn) && m.active(ctx, resolvedUnit) {
		resolvedErr = m.restartResolved(ctx)
	}
	return former, cmp.Or(agentErr, linkErr, resolvedErr)
}

// switchLink brings the unit and the link into the state that the request describes.
func (m *Machine) switchLink(ctx context.Context, requestChanged bool) error {
	hasLink := m.exists("/sys/class/net/" + linkName)
	if m.exists(routing.LinkRequest(dataDir)) {
		if requestChanged || !hasLink || !m.active(ctx, linkUnit) {
			m.say("Starting %s, which keeps the link %s.", linkUnit, linkName)
		}
		// The link outlasts the restart, and the unit is ready when it has applied the current listing.
		return cmp.Or(m.systemctl(ctx, "enable", linkUnit), m.systemctl(ctx, "restart", linkUnit))
	}
	if !requestChanged && !hasLink {
		return nil
	}
	err := m.systemctl(ctx, "disable", linkUnit) // this also works while systemd does not run
	if m.exists("/run/systemd/system") {
		err = cmp.Or(m.systemctl(ctx, "stop", linkUnit), err)
	}
	if m.exists("/sys/class/net/" + linkName) {
		_, linkErr := m.Run(ctx, "ip", "link", "delete", linkName)
		if err = cmp.Or(linkErr, err); linkErr == nil {
			m.say("Removed the link %s.", linkName)
		}
	}
	return err
}

// write replaces or removes a file. An existing file is rewritten in place. It thus keeps its owner, its mode and its SELinux
// label, and may be a bind mount.
func (m *Machine) write(name, text string) error {
	path, dir := m.path(name), m.path(filepath.Dir(name))
	isRequest := filepath.Dir(name) == filepath.Dir(routing.LinkRequest(dataDir))
	if text == "" {
		err := durable.Remove(path)
		if isRequest {
			_ = os.Remove(dir) // fails while the other request is there
		}
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = create(path)
	}
	if err != nil {
		return err
	}
	if _, err = f.WriteString(text); err == nil {
		err = f.Truncate(int64(len(text)))
	}
	return cmp.Or(err, f.Sync(), f.Close())
}

// create creates a file, and makes it and its directory world-readable regardless of root's umask.
func create(path string) (*os.File, error) {
	if dir := filepath.Dir(path); os.Mkdir(dir, 0o755) == nil {
		if err := os.Chmod(dir, 0o755); err != nil {
			return nil, err
		}
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return nil, err
	}
	if err := f.Chmod(0o644); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
