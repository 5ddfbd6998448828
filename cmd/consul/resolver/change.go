package resolver

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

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
		if m.has(name, want[name]) {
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
		// The agent runs without port 53 if another program had it at the start.
		if port := routing.PortRequest(dataDir); changed(port) || (want[port] != "" && m.portFree()) {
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

// has reports whether a file has the given content. An empty file or a link is not the same as no file.
func (m *Machine) has(name, text string) bool {
	if text != "" {
		return m.read(name) == text
	}
	info, err := os.Lstat(m.path(name))
	return err != nil || info.IsDir() // no command creates a directory there, and no program reads it
}

// write replaces or removes a file. After an error, the file has its former content.
func (m *Machine) write(name, text string) (err error) {
	path := m.path(name)
	switch {
	case text == "":
		err = durable.Remove(path)
	case name == resolvConf && m.exists(name):
		err = rewrite(path, text)
	default:
		err = replace(path, text)
	}
	if dir := filepath.Dir(name); dir == filepath.Dir(routing.LinkRequest(dataDir)) {
		_ = os.Remove(m.path(dir)) // fails while a request is there
	}
	if err != nil {
		return fmt.Errorf("could not change %s: %w", name, err)
	}
	return nil
}

// replace writes a file atomically. It replaces a link instead of following it, because the agent's user may own configDir.
// A regular file keeps its owner and its mode. A new file and its directory are world-readable, regardless of root's umask.
func replace(path, text string) error {
	if dir := filepath.Dir(path); os.Mkdir(dir, 0o755) == nil {
		if err := os.Chmod(dir, 0o755); err != nil {
			return err
		}
	}
	mode, uid, gid := fs.FileMode(0o644), durable.SameOwner, durable.SameOwner
	if info, err := os.Lstat(path); err == nil && info.Mode().IsRegular() {
		owner := info.Sys().(*syscall.Stat_t)
		mode, uid, gid = info.Mode().Perm(), int(owner.Uid), int(owner.Gid)
	}
	return durable.WriteAs(path, strings.NewReader(text), mode, uid, gid)
}

// rewrite changes resolv.conf in place, because that file has an SELinux label of its own, and may be a link or a bind mount.
// It first appends empty lines up to the new size, so that a full disk stops it before any line has changed.
func rewrite(path, text string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err != nil {
		return cmp.Or(err, f.Close())
	}
	padded := text + strings.Repeat("\n", max(int(info.Size())-len(text), 0))
	size := info.Size()
	if _, err = f.WriteAt([]byte(strings.Repeat("\n", len(padded)-int(size))), size); err == nil {
		if _, err = f.WriteAt([]byte(padded), 0); err == nil {
			size = int64(len(text))
		}
	}
	return cmp.Or(err, f.Truncate(size), f.Sync(), f.Close())
}
