package agentunit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"consul.internal/configs"
	"consul.internal/model/condition"
)

// checkCommand returns a fault if the next start of a running unit would use a different command line from the running agent's.
func checkCommand(unit string, set properties) (l condition.List) {
	if set["NeedDaemonReload"] == "yes" || hasNewFiles(set, "/etc/systemd/system") || hasNewFiles(set, "/run/systemd/system") {
		l.Add(condition.UnitNotLoaded,
			"systemd has not loaded the changed files of the unit %s, so the next start cannot be checked", unit)
		return l
	}
	line := set.agentLine()
	running, err := os.ReadFile("/proc/" + set["MainPID"] + "/cmdline")
	if err != nil || len(running) == 0 || line == "" ||
		line == strings.ReplaceAll(strings.TrimSuffix(string(running), "\x00"), "\x00", " ") {
		return nil
	}
	if err := tryCommand(strings.Fields(line), set.user()); err != nil {
		l.Add(condition.UnitCommandInvalid.With(unit),
			"the agent would not start again with the new command line of the unit %s: %s", unit, strings.Join(strings.Fields(err.Error()), " "))
		return l
	}
	l.Add(condition.RestartNeeded.Under("agent").With(unit),
		"the new command line of the unit %s takes effect only at a restart", unit)
	return l
}

// agentLine returns the unit's command line.
// It returns "" if the line uses a wrapper or a variable, whose effect is unknown until the unit starts.
func (set properties) agentLine() string {
	_, line, _ := strings.Cut(set["ExecStart"], "argv[]=")
	line, _, _ = strings.Cut(line, " ; ignore_errors=")
	if words := strings.Fields(line); len(words) < 2 || words[1] != "agent" || strings.Contains(line, "$") {
		return ""
	}
	return line
}

// CheckStart returns the error with which a unit of this machine would fail to start, if paths is just that unit's directory. It
// uses the unit's command line, because flags and the data directory may decide the agent's address.
func CheckStart(ctx context.Context, ask Ask, paths []string) error {
	unit := configs.UnitOf(paths)
	if unit == "" || len(paths) != 1 {
		return nil
	}
	dir, _ := filepath.Abs(paths[0]) // UnitOf has resolved it too
	line := parseProperties(ask(ctx, "show", unit)).agentLine()
	if filepath.Dir(dir) != "/etc" || line == "" {
		return nil
	}
	if err := tryCommand(strings.Fields(line), nil); err != nil {
		return fmt.Errorf("the unit %s would not start on this machine: %w", unit, err)
	}
	return nil
}

// hasNewFiles reports whether dir contains a unit file or drop-in that systemd has not loaded.
// NeedDaemonReload misses a new drop-in directory, and a new copy of the unit.
func hasNewFiles(set properties, dir string) bool {
	loaded := strings.Fields(set["DropInPaths"])
	names := []string{set["Id"]}
	if template, _, ok := strings.Cut(set["Id"], "@"); ok {
		names = append(names, template+"@.service")
	}
	var files []string
	for _, name := range names {
		dropIns, _ := filepath.Glob(filepath.Join(dir, name+".d", "[^.]*.conf")) // the pattern is valid
		files = append(files, dropIns...)
	}
	isFile := func(path string) bool {
		info, err := os.Lstat(path)
		return err == nil && info.Mode().IsRegular() && info.Size() > 0
	}
	if own := filepath.Join(dir, set["Id"]); isFile(own) && !strings.HasPrefix(set["FragmentPath"], "/etc/") && set["FragmentPath"] != own {
		return true
	}
	return slices.ContainsFunc(files, func(path string) bool { // a drop-in hides others of its name
		return isFile(path) && !slices.ContainsFunc(loaded, func(l string) bool { return filepath.Base(l) == filepath.Base(path) })
	})
}

// tryCommand returns the error with which an agent's command line would fail, as far as this process can tell.
func tryCommand(line []string, u *User) error {
	if _, err := exec.LookPath(line[0]); err != nil {
		return err
	}
	in := new(configs.Input)
	flags := in.FlagSet()
	flags.SetOutput(io.Discard)
	if err := flags.Parse(line[2:]); err != nil || flags.NArg() > 0 { // systemctl does not quote an argument that has spaces
		return err
	}
	s, _, err := configs.Resolve(in, configs.SystemHost())
	if errors.Is(err, fs.ErrPermission) {
		return nil
	} else if err != nil {
		return err
	}
	if faults := u.CheckFiles(s); len(faults) > 0 {
		return errors.New(faults[0].Text)
	}
	return tryListeners(s)
}

// tryListeners asks the kernel whether the agent may listen at its addresses, because ip_nonlocal_bind can allow foreign ones.
func tryListeners(s *configs.Settings) error {
	a := &s.Addresses
	dns := slices.DeleteFunc(slices.Concat(a.DNS, a.DNSTLS), func(at netip.AddrPort) bool { return slices.Contains(s.DNS.Shared(), at.Addr()) })
	for _, at := range slices.Concat(dns, a.HTTP, a.HTTPS, a.Steered) {
		socket, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(at.Addr(), 0)))
		if errors.Is(err, syscall.EADDRNOTAVAIL) {
			return fmt.Errorf("no network interface has the address %s: correct client_addr, or the block addresses", at.Addr())
		}
		if err == nil {
			_ = socket.Close() // nothing was sent
		}
	}
	return nil
}
