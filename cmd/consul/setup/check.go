package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"consul.internal/cmd/consul/resolver"
	"consul.internal/configs"
	"consul.internal/internal/durable"
	"consul.internal/internal/hclconf"
	"consul.internal/model/trust"
)

// checkNew returns an error unless the machine can become a new agent.
func (s *setup) checkNew() (err error) {
	if s.node == "" {
		if s.node, err = os.Hostname(); err != nil {
			return err
		}
	}
	if err := trust.CheckName(s.node); err != nil {
		return fmt.Errorf("%w, with -node", err)
	}
	if err := cmp.Or(s.checkFiles(), s.checkWritable(), s.checkBind()); err != nil {
		return err
	}
	if raft := filepath.Join(s.dataDir, "raft"); !s.packaged && exists(raft) { // no unit can stop that server
		lock, err := durable.LockDir(raft)
		return cmp.Or(err, lock.Unlock())
	}
	return nil
}

// checkDomain refuses a -domain that resolves outside if the machine's resolver will use the agent, and warns of it otherwise.
func (s *setup) checkDomain(ctx context.Context) error {
	if !s.packaged {
		return nil
	}
	switch err := s.resolver.RefuseDomain(ctx, s.domain); {
	case err == nil:
	case s.useResolver || s.resolver.IsOn():
		return fmt.Errorf("%w. Nothing was changed; choose an unused domain", err)
	default:
		s.Say(`Warning: %v. "consul resolver on" will refuse it.`, err)
	}
	return nil
}

func (l *layout) checkWritable() error {
	for _, dir := range []string{l.configDir, l.dataDir, l.identityDir} {
		if err := unix.Access(dir+"/.", unix.W_OK); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("the directory %s cannot be written (%w): check its owner and its file system", dir, err)
		}
	}
	return nil
}

func (l *layout) checkFiles() error {
	entries, err := os.ReadDir(l.configDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		path, format := filepath.Join(l.configDir, e.Name()), strings.ToLower(filepath.Ext(e.Name()))
		isOwn := e.Name() == configs.EnrolmentFile || e.Name() == resolver.ConfigName || (e.Name() == configs.PackagedFile && l.hasDefaultServer())
		if isOwn || hclconf.Byproduct(path) != "" || (format != ".hcl" && format != ".json") {
			continue
		}
		keys, err := keysOf(path)
		if err != nil {
			return err
		}
		keys = slices.DeleteFunc(keys, leavesClusterOpen)
		added := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return slices.Contains(defaultServerKeys(), key) })
		if e.Name() == configs.PackagedFile && len(added) > 0 {
			keys = added
		}
		if len(keys) > 0 {
			return fmt.Errorf(`this machine is already configured, because %s sets %s: remove these keys and use this command's flags, `+
				`or see "An existing cluster" in docs/guides/enrol-existing.md`, path, strings.Join(keys, ", "))
		}
	}
	_, err = l.readFiles()
	return err
}

// readFiles returns the settings of the files that exist before the machine is set up.
func (l *layout) readFiles(keys ...string) (s *configs.Settings, err error) {
	in := &configs.Input{CheckOnly: true}
	if exists(l.configDir) {
		in.Files = []string{l.configDir}
	}
	// The files may be valid only for a server or a client agent, and the role may not be known yet.
	for _, role := range []string{"server = true", "server = false"} {
		in.Fragments = append([]string{role, "bootstrap_expect = 0", fmt.Sprintf("data_dir = %q", l.dataDir)}, keys...)
		if s, _, err = configs.Resolve(in, configs.SystemHost()); err == nil {
			break
		}
	}
	return s, err
}

// keysOf returns the keys that a file sets to a non-default value.
func keysOf(path string) ([]string, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // the agent skips it, and a pipe would block
		return nil, nil
	}
	defaults, _ := configs.Merge(nil) // only files can fail
	file, err := configs.Merge([]string{path})
	return defaults.Changed(file), err
}

// hasDefaultServer reports whether agent.hcl describes the package's default server, apart from keys that any agent may have.
// It compares values, because the comments differ between releases.
func (l *layout) hasDefaultServer() bool {
	path := filepath.Join(l.configDir, configs.PackagedFile)
	keys, _ := keysOf(path) // Validate fails too
	keys = slices.DeleteFunc(keys, leavesClusterOpen)
	s, _, err := configs.Validate([]string{path}, "", configs.SystemHost())
	return err == nil && slices.Equal(keys, defaultServerKeys()) &&
		s.Server.Bootstrap && s.Addresses.Bind.IsLoopback()
}

func defaultServerKeys() []string {
	return []string{"bind_addr", "bootstrap_expect", "data_dir", "server"}
}

// leavesClusterOpen reports whether a key says nothing about the machine's cluster or its role there.
func leavesClusterOpen(key string) bool {
	return !slices.ContainsFunc([]string{
		"acl.enabled", "acl.default_policy", "auto_encrypt", "bind_addr", "bootstrap", "data_dir", "datacenter", "domain", "encrypt",
		"identity_dir", "node_name", "primary_datacenter", "restore", "retry_join", "server", "start_join", "tls.internal_rpc",
	}, func(name string) bool {
		return key == name || strings.HasPrefix(key, name+".") || strings.HasPrefix(key, name+"_")
	})
}
