package setup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/cmd/consul/command"
	"consul.internal/configs"
	"consul.internal/internal/durable"
	"consul.internal/internal/platform"
	"consul.internal/model/trust"
)

// formerPrefix is the name prefix of whatever was moved aside.
const formerPrefix = "former-"

// layout holds the locations of a machine's files.
type layout struct {
	packaged                        bool // the package's unit runs the agent
	configDir, dataDir, identityDir string
	tokenFile, progressFile         string
	uid, gid                        int // of the agent

	lock    *os.File
	created bool // the locked directory is new
}

// openLayout returns the layout below dir, or the package's layout if dir is empty. It locks out other runs until close is called.
func openLayout(dir string) (*layout, error) {
	if dir == "" {
		return openPackage()
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	l := &layout{
		configDir: dir + "/config", dataDir: dir + "/data", identityDir: dir + "/identity", tokenFile: dir + "/token",
		progressFile: dir + "/enrolling", uid: durable.SameOwner, gid: durable.SameOwner, created: !exists(dir),
	}
	if err := os.MkdirAll(dir, durable.DirMode); err != nil {
		return nil, fmt.Errorf("%w: choose another -dir", err)
	}
	return l, l.lockDir(dir)
}

func openPackage() (*layout, error) {
	if err := platform.NeedsLinux("setting up an agent without -dir"); err != nil {
		return nil, err
	}
	if os.Geteuid() != 0 {
		return nil, errors.New("only root can set up the package's agent: use sudo, or give a directory with -dir")
	}
	l := &layout{
		packaged: true, configDir: "/etc/consul.d", dataDir: command.DataDir, identityDir: command.IdentityDir,
		tokenFile: command.RootTokenFile, progressFile: "/etc/consul.enrolling",
	}
	if _, err := exec.LookPath("systemctl"); err != nil || !exists("/run/systemd/system") {
		return nil, errors.New("systemd is not running on this machine: give a directory with -dir, and start the agent yourself")
	}
	agent, err := user.Lookup("consul")
	if err != nil || !exists(l.configDir) {
		return nil, fmt.Errorf("the user consul or %s is missing: install the package, or give a directory with -dir", l.configDir)
	}
	l.uid, _ = strconv.Atoi(agent.Uid) // both are numbers on Unix
	l.gid, _ = strconv.Atoi(agent.Gid)
	return l, l.lockDir(l.configDir)
}

func (l *layout) lockDir(dir string) (err error) {
	if l.lock, err = os.Open(dir); err != nil {
		return err
	}
	if err := syscall.Flock(int(l.lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return errors.Join(fmt.Errorf(`another "consul init" or "consul enroll" is using %s (%w): wait until it has finished`, dir, err),
			l.lock.Close())
	}
	return nil
}

func (l *layout) close() {
	if l.created {
		_ = os.Remove(l.lock.Name()) // succeeds only if the run has left no files
	}
	_ = l.lock.Close() // nothing was written
}

func (l *layout) configFile() string { return filepath.Join(l.configDir, configs.EnrolmentFile) }

// save writes the configuration, and then the identity.
func (l *layout) save(config string, id *trust.Identity) error {
	config = "# Written by \"consul init\" or \"consul enroll\"; see docs/guides/enrolment.md. It overrides agent.hcl.\n\n" + config
	if err := durable.MkdirAll(l.configDir); err != nil {
		return err
	}
	if err := durable.WriteAs(l.configFile(), strings.NewReader(config), 0o640, durable.SameOwner, l.gid); err != nil {
		return err
	}
	return l.saveIdentity(id)
}

func (l *layout) saveIdentity(id *trust.Identity) error {
	if err := durable.MkdirAll(l.identityDir); err != nil {
		return err
	}
	// Take the directory away from the agent's user meanwhile. That user could otherwise replace the file with a link before the chown.
	if err := cmp.Or(os.Chown(l.identityDir, os.Geteuid(), durable.SameOwner), os.Chmod(l.identityDir, durable.DirMode)); err != nil {
		return err
	}
	err := identity.Save(l.identityDir, id)
	if err == nil {
		err = os.Lchown(filepath.Join(l.identityDir, identity.File), l.uid, l.gid)
	}
	return cmp.Or(err, os.Chown(l.identityDir, l.uid, l.gid))
}

func (l *layout) createData() error {
	return cmp.Or(durable.MkdirAll(l.dataDir), os.Chown(l.dataDir, l.uid, l.gid))
}

// moveData moves the data into a subdirectory, because data_dir may be a mount point. It returns "" if there is no data.
func (l *layout) moveData() (to string, _ error) {
	if err := l.createData(); err != nil {
		return "", err
	}
	data, err := os.OpenRoot(l.dataDir) // the agent's user may have put links there
	if err != nil {
		return "", err
	}
	defer data.Close()
	entries, err := fs.ReadDir(data.FS(), ".")
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool {
		return strings.HasPrefix(e.Name(), formerPrefix) || e.Name() == "lost+found"
	})
	if err != nil || len(entries) == 0 {
		return "", err
	}
	to = formerName()
	if err := data.Mkdir(to, durable.DirMode); err != nil {
		return "", err
	}
	dir, err := data.OpenFile(to, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return "", err
	}
	for _, e := range entries {
		err = cmp.Or(err, data.Rename(e.Name(), filepath.Join(to, e.Name())))
	}
	return filepath.Join(l.dataDir, to), cmp.Or(err, dir.Chown(l.uid, l.gid), dir.Sync(), dir.Close())
}

func formerName() string { return formerPrefix + time.Now().UTC().Format("20060102-150405.000") }

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
