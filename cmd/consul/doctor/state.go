package doctor

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"consul.internal/internal/tlsx"
	"consul.internal/internal/untrusted"
	"consul.internal/model/condition"
)

const (
	// minFiles is the lowest acceptable open file limit for an agent. A single client address may
	// use up to 200 connections.
	minFiles = 1024
	// enoughFiles is the recommended open file limit, sufficient for thousands of connections. The
	// packaged systemd unit sets 65,536.
	enoughFiles = 16384
	// minSpace is the minimum free disk space: two log segments (64 MiB each) and a snapshot.
	minSpace = 256 << 20
	// enoughSpace is the free disk space below which doctor warns. It leaves about a day to react.
	enoughSpace = 1 << 30
	// minInodes is the minimum number of free inodes. Each service, check, snapshot and log
	// segment is stored in its own file.
	minInodes = 1000
	// expiryNotice is how far in advance to warn that a certificate will expire.
	expiryNotice = 30 * 24 * time.Hour
)

func (p *checker) clock(context.Context) {
	switch ok, err := p.synced(); {
	case err != nil:
		p.found.Add(condition.ClockUnknown, "could not check whether the clock is synchronised: %v", err)
	case ok && p.hasWrongClock(): // the enrolment has reported it
	case !ok:
		p.found.Add(condition.ClockNotSynchronised, "the clock is not synchronised; certificates, tokens and logs depend on it")
	default:
		p.found.Pass("clock", "is synchronised")
	}
}

func (p *checker) limits(context.Context) {
	pid := p.pid()
	n, err := p.files(pid)
	if err != nil && pid != 0 { // another user's process
		pid = 0
		n, err = p.files(0)
	}
	whose := "this shell"
	if pid != 0 {
		whose = "the agent"
	}
	switch {
	case err != nil:
		p.found.Add(condition.FewOpenFiles.As(condition.Advice), "could not read the limit of open files: %v", err)
	case n < minFiles:
		p.found.Add(condition.FewOpenFiles, "%s may open only %d files and connections, which is too few", whose, n)
	case n < enoughFiles:
		p.found.Add(condition.FewOpenFiles.As(condition.Advice),
			"%s may open %d files and connections, which is too few for many clients", whose, n)
	default:
		p.found.Pass("limits", "%s may open %d files and connections", whose, n)
	}
}

// pid returns the running agent's process ID, read from the raft lock file or from pid_file, or 0
// if it is unknown.
func (p *checker) pid() int {
	if p.self == nil {
		return 0
	}
	text, err := readLine(filepath.Join(p.Paths.DataDir, "raft", "lock"))
	if err != nil {
		text, err = readLine(p.Paths.PIDFile)
	}
	if err != nil {
		return 0
	}
	pid, _ := strconv.Atoi(text) // 0 if the file is damaged
	return pid
}

// maxLine is the size limit of the agent's files that contain one ID or number.
const maxLine = 4 << 10

// readLine returns the trimmed content of such a file.
func readLine(path string) (string, error) {
	text, err := untrusted.ReadFile(path, maxLine)
	return strings.TrimSpace(string(text)), err
}

// data checks the data directory.
func (p *checker) data(context.Context) {
	dir := p.Paths.DataDir
	if dir == "" {
		p.found.Pass("data", "this agent stores nothing on disk")
		return
	}
	info, err := os.Stat(dir)
	if errors.Is(err, fs.ErrNotExist) {
		p.checkNewDataDir(dir)
		return
	}
	if err != nil {
		p.found.Add(condition.DataUnreadable, "cannot read %s: %v", dir, err)
		return
	}
	before := len(p.found)
	p.checkOwner(dir, info)
	p.checkWritable(dir)
	p.checkSpace(dir)
	p.checkDamage(dir)
	p.checkRecovery(dir)
	if len(p.found) == before {
		p.found.Pass("data", "%s has no problems", dir)
	}
}

// checkWritable reports the first directory in which the agent cannot create files. Root may write anywhere, so the mode counts too.
func (p *checker) checkWritable(dir string) {
	_ = filepath.WalkDir(dir+"/", func(path string, d fs.DirEntry, err error) error { // checkOwner reports what cannot be read
		if err != nil || !d.IsDir() {
			return nil
		}
		info, err := d.Info()
		switch denied := p.access(path, unix.W_OK); {
		case errors.Is(denied, syscall.EROFS), errors.Is(denied, syscall.EPERM): // EPERM means that it is immutable
			p.found.Add(condition.DiskReadOnly, "%s is read-only, so the agent can save nothing: %v", path, denied)
		case err == nil && info.Mode().Perm()&0o700 != 0o700:
			p.found.Add(condition.DataReadOnly.With(dir), "%s is read-only for its owner (mode %04o)", path, info.Mode().Perm())
		default:
			return nil
		}
		return fs.SkipAll
	})
}

// checkNewDataDir checks whether the agent can create the directory.
func (p *checker) checkNewDataDir(dir string) {
	parent := filepath.Dir(dir)
	if info, err := os.Stat(parent); err != nil || !info.IsDir() {
		p.found.Add(condition.DataMissing.With(dir), "neither %s nor the directory above it exists", dir)
		return
	}
	p.found.Pass("data", "%s does not exist yet", dir)
	p.checkSpace(parent)
}

// checkOwner reports files that the agent cannot read or replace, and a directory that
// other users can read or write.
func (p *checker) checkOwner(dir string, info fs.FileInfo) {
	if mode := info.Mode().Perm(); mode&0o022 != 0 {
		p.found.Add(condition.DirectoryOpen.With(dir), "%s can be changed by other users (mode %04o)", dir, mode)
	} else if mode&0o077 != 0 {
		p.found.Add(condition.DirectoryOpen.As(condition.Advice).With(dir), "%s can be read by other users (mode %04o)", dir, mode)
	}
	owner, known := uid(info)
	if me := os.Geteuid(); known && me != 0 && owner != uint32(me) {
		p.found.Add(condition.DataOfOtherUser.With(strconv.Itoa(me), dir),
			"%s belongs to user %d, but this command runs as user %d", dir, owner, me)
		return
	}
	var strange []string
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if one, err := d.Info(); err == nil {
			if o, ok := uid(one); ok && o != owner {
				strange = append(strange, path)
			}
		}
		return nil
	})
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist): // a running agent may delete files during the walk
		p.found.Add(condition.DataUnreadable, "cannot read %s: %v", dir, err)
	case len(strange) > 0:
		p.found.Add(condition.DataOwnersDiffer.With(dir),
			"%d files in %s do not belong to the owner of the directory, such as %s; was the agent started as root?",
			len(strange), dir, strange[0])
	}
}

func uid(info fs.FileInfo) (uint32, bool) {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return s.Uid, true
	}
	return 0, false
}

func (p *checker) checkSpace(dir string) {
	r, err := p.room(dir)
	switch {
	case err != nil:
		p.found.Add(condition.SpaceUnknown.With(dir), "could not read the free space: %v", err)
	case r.bytes < minSpace:
		p.found.Add(condition.DiskFull, "%s has %d MiB of free space", dir, r.bytes>>20)
	case r.bytes < enoughSpace:
		p.found.Add(condition.DiskFull.As(condition.Advice), "%s has %d MiB of free space", dir, r.bytes>>20)
	}
	if err == nil && r.files < minInodes {
		p.found.Add(condition.NoInodes, "%s has only enough free inodes for %d files", dir, r.files)
	}
}

// checkDamage reports files that are unexpectedly empty, as can happen after a crash or when the
// disk fills up.
func (p *checker) checkDamage(dir string) {
	var leftover int
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		switch name := d.Name(); {
		case strings.HasPrefix(name, ".") && strings.Contains(name, ".tmp-"):
			leftover++
		case info.Size() > 0:
		case name == "node-id":
			p.found.Add(condition.NodeIDEmpty, "%s is empty", path)
		case slices.Contains([]string{"mark", "cluster", "members", "meta"}, name) &&
			strings.Contains(path, string(filepath.Separator)+"raft"+string(filepath.Separator)):
			p.found.Add(condition.RaftFileEmpty, "%s is empty: this server's raft log is damaged", path)
		case filepath.Ext(name) == ".json":
			p.found.Add(condition.SavedFileEmpty, "%s is empty", path)
		}
		return nil
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
		p.found.Add(condition.DiskError, "%s: %v", dir, err)
	}
	if leftover > 0 && p.self == nil {
		p.found.Add(condition.TemporaryFiles.With(dir),
			"%s has %d temporary files left by writes that a crash interrupted; they are harmless", dir, leftover)
	}
}

// certificates loads the configured certificates as the agent does, and checks their
// dates.
func (p *checker) certificates(context.Context) {
	part := func(file, key, ca, path string, in, out, name bool) tlsx.Part {
		return tlsx.Part{
			CertFile: file, KeyFile: key, CAFile: ca, CAPath: path, VerifyIncoming: in, VerifyOutgoing: out, VerifyServerHostname: name,
		}
	}
	r, h := p.TLS.InternalRPC, p.TLS.HTTPS
	cfg := tlsx.Config{
		Datacenter: p.Node.Datacenter, Domain: p.DNS.Domain, Server: p.Server.Enabled,
		InternalRPC: part(r.CertFile, r.KeyFile, r.CAFile, r.CAPath, r.VerifyIncoming, r.VerifyOutgoing, r.VerifyServerHostname),
		HTTPS:       part(h.CertFile, h.KeyFile, h.CAFile, h.CAPath, h.VerifyIncoming, h.VerifyOutgoing, false),
	}
	cfg.InternalRPC.UseAutoCert, cfg.HTTPS.UseAutoCert = r.UseAutoCert, h.UseAutoCert
	if p.enrolled { // the identity replaces the files of the server port
		cfg.InternalRPC = tlsx.Part{}
	} else if r.CertFile == "" && r.CAFile == "" && r.CAPath == "" && h.CertFile == "" {
		who := "everybody on the network can read the traffic and connect"
		if p.hasGossipKey() && p.Gossip.VerifyIncoming {
			who = "everybody who has the gossip key can act as a server"
		}
		p.found.Add(condition.TLSOff, "TLS is off: %s", who)
		return
	}
	settings, err := tlsx.New(cfg)
	if err != nil {
		p.found.Add(condition.TLSFileInvalid.With(p.Node.Datacenter), "%v", err)
		return
	}
	bad := false
	for _, w := range settings.Warnings() {
		switch {
		case settings.IsCertificateWarning(w):
			bad = true
			p.found.Add(condition.CertificateInvalid.With(p.Node.Datacenter), "%s", w)
		default:
			p.found.Add(condition.TLSSetting, "%s", w)
		}
	}
	for _, d := range []struct {
		name     string
		protocol *tlsx.Protocol
	}{{"tls.internal_rpc", settings.InternalRPC}, {"tls.https", settings.HTTPS}} {
		if end, ok := d.protocol.AuthorityExpiry(); ok && end.After(p.now()) && end.Sub(p.now()) < expiryNotice {
			p.found.Add(condition.AuthorityExpires,
				"the CA of %s expires on %s, in %d days", d.name, end.UTC().Format(time.DateOnly), int(end.Sub(p.now()).Hours()/24))
		}
		end, ok := d.protocol.Expiry()
		if !ok || bad {
			continue
		}
		if left := end.Sub(p.now()); left < expiryNotice {
			p.found.Add(condition.CertificateExpires,
				"the certificate of %s expires on %s, in %d days", d.name, end.UTC().Format(time.DateOnly), int(left.Hours()/24))
		} else {
			p.found.Pass("certificates", "the certificate of %s is valid until %s", d.name, end.UTC().Format(time.DateOnly))
		}
	}
}
