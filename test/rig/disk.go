//go:build linux

package rig

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Ioctl constants that x/sys/unix lacks (from linux/fs.h and fs/ext4/ext4.h).
const (
	ioctlFreeze   = 0xc0045877 // FIFREEZE
	ioctlThaw     = 0xc0045878 // FITHAW
	ioctlShutdown = 0x8004587d // EXT4_IOC_SHUTDOWN
	noLogFlush    = 2          // shut down without flushing the journal, as in a power cut
)

const (
	// loopTries is how many times to try for a free loop device, since another process may claim
	// it first.
	loopTries = 20
	// unmountTries and unmountPause control the retries of a busy unmount. A killed process may
	// take a moment to close its files.
	unmountTries = 100
	unmountPause = 20 * time.Millisecond
	// maxFrozen is how long a disk stays frozen before it is thawed automatically, so that a
	// failed test does not leave unkillable processes behind.
	maxFrozen = 5 * time.Minute
)

// Disk is a host's ext4 file system, backed by its own loop device.
type Disk struct {
	host  *Host
	image string
	path  string

	mu      sync.Mutex
	mounted bool
	thawer  *exec.Cmd // thaws the disk after maxFrozen if the test does not
}

// Disk creates and mounts an empty ext4 file system of sizeMB MiB. Raft logs allocate 64 MiB at
// a time, so use at least 256.
func (h *Host) Disk(sizeMB int) (*Disk, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	base := filepath.Join(h.rig.dir, fmt.Sprintf("%s-disk%d", h.name, len(h.disks)))
	d := &Disk{host: h, image: base + ".img", path: base}
	if err := os.WriteFile(d.image, nil, 0o600); err != nil {
		return nil, err
	}
	if err := os.Truncate(d.image, int64(sizeMB)<<20); err != nil {
		return nil, err
	}
	// -m 0 disables reserved blocks, which would let root write to a full disk.
	out, err := exec.Command("mkfs.ext4", "-q", "-F", "-m", "0", d.image).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("rig: mkfs.ext4: %w: %s", err, bytes.TrimSpace(out))
	}
	if err := os.Mkdir(d.path, 0o700); err != nil {
		return nil, err
	}
	if err := d.mount(); err != nil {
		return nil, err
	}
	h.disks = append(h.disks, d)
	return d, nil
}

// Path returns the disk's mount point.
func (d *Disk) Path() string { return d.path }

func (d *Disk) mount() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mounted {
		return nil
	}
	loop, err := attach(d.image)
	if err != nil {
		return fmt.Errorf("rig: loop device for %s: %w", d.image, err)
	}
	// The device is released with its last reference; from here on the mount keeps it alive.
	defer loop.Close()
	if err := unix.Mount(loop.Name(), d.path, "ext4", 0, ""); err != nil {
		return fmt.Errorf("rig: mount %s: %w", d.image, err)
	}
	d.mounted = true
	return nil
}

// attach attaches the image file to a free loop device and returns the open device.
func attach(image string) (*os.File, error) {
	img, err := os.OpenFile(image, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer img.Close()
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer control.Close()
	for range loopTries {
		n, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, err
		}
		loop, err := os.OpenFile(fmt.Sprintf("/dev/loop%d", n), os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		cfg := unix.LoopConfig{Fd: uint32(img.Fd())}
		cfg.Info.Flags = unix.LO_FLAGS_AUTOCLEAR
		copy(cfg.Info.File_name[:], image)
		err = unix.IoctlLoopConfigure(int(loop.Fd()), &cfg)
		if err == nil {
			return loop, nil
		}
		loop.Close()
		if !errors.Is(err, unix.EBUSY) {
			return nil, err
		}
	}
	return nil, unix.EBUSY
}

func (d *Disk) unmount() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.mounted {
		return nil
	}
	if err := unmount(d.path); err != nil {
		return err
	}
	d.mounted = false
	return nil
}

// detach lazily unmounts path, even if it is busy. Another program's mount namespace may hold a
// copy of the mount, which keeps the disk image open until the mount point is deleted.
func detach(path string) error {
	if err := unix.Unmount(path, unix.MNT_DETACH); err != nil {
		return fmt.Errorf("rig: unmount %s: %w", path, err)
	}
	return nil
}

func unmount(path string) error {
	err := unix.EBUSY
	for range unmountTries {
		var e error
		if e = unix.Unmount(path, 0); e == nil {
			return nil
		}
		if !errors.Is(e, unix.EBUSY) {
			return fmt.Errorf("rig: unmount %s: %w", path, e)
		}
		time.Sleep(unmountPause)
	}
	return fmt.Errorf("rig: unmount %s: %w: somebody holds a file there open", path, err)
}

// ioctl issues an ioctl on the file system mounted at path.
func ioctl(path string, req uint, value int) error {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return unix.IoctlSetPointerInt(fd, req, value)
}

// Freeze blocks every write to the disk until Thaw, like a disk that hangs. Blocked
// processes cannot be killed.
func (d *Disk) Freeze() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.thawer != nil {
		return errors.New("rig: the disk is frozen already")
	}
	// The guard is a separate process so that it thaws the disk even if the test dies.
	guard := exec.Command("sh", "-c", fmt.Sprintf("sleep %d; exec fsfreeze --unfreeze %s", int(maxFrozen.Seconds()), d.path))
	d.host.rig.adopt(guard)
	guard.SysProcAttr.Pdeathsig = 0
	if err := d.host.Do(guard.Start); err != nil { // start it on the host so that sweep can find it
		return err
	}
	if err := ioctl(d.path, ioctlFreeze, 0); err != nil {
		return errors.Join(fmt.Errorf("rig: freeze %s: %w", d.path, err), endGuard(guard))
	}
	d.thawer = guard
	return nil
}

// Thaw unblocks writes after Freeze. It does nothing if the disk is not frozen.
func (d *Disk) Thaw() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.thawer == nil {
		return nil
	}
	err := ioctl(d.path, ioctlThaw, 0)
	if errors.Is(err, unix.EINVAL) {
		err = nil // the guard has already thawed the disk
	}
	guard := d.thawer
	d.thawer = nil
	return errors.Join(err, endGuard(guard))
}

func endGuard(guard *exec.Cmd) error {
	if err := unix.Kill(-guard.Process.Pid, unix.SIGKILL); err != nil && !errors.Is(err, unix.ESRCH) {
		return err
	}
	_ = guard.Wait() // it was killed
	return nil
}

// ballast returns the path of the file that Fill creates.
func (d *Disk) ballast() string { return filepath.Join(d.path, ".ballast") }

// Fill consumes all free space on the disk.
func (d *Disk) Fill() error {
	f, err := os.OpenFile(d.ballast(), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	// Allocate in chunks, halving the size on failure. Allocating all free space at once would
	// fail, because the file's block list needs space too.
	end := int64(0)
	for step := int64(1) << 40; step >= 4096; {
		switch err := unix.Fallocate(int(f.Fd()), 0, end, step); {
		case err == nil:
			end += step
		case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EFBIG):
			step /= 2
		case errors.Is(err, unix.EINTR):
		default:
			return fmt.Errorf("rig: fill %s: %w", d.path, err)
		}
	}
	return f.Sync()
}

// Free frees the space that Fill used.
func (d *Disk) Free() error {
	if err := os.Remove(d.ballast()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// shutdownDisks stops all writes to h's disks immediately, discarding unsynced data.
func (h *Host) shutdownDisks() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	var errs []error
	for _, d := range h.disks {
		err := ioctl(d.path, ioctlShutdown, noLogFlush)
		if err == nil {
			err = d.Thaw()
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("rig: take the power from %s: %w", d.path, err))
		}
	}
	return errors.Join(errs...)
}

func (h *Host) remountDisks() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	var errs []error
	for _, d := range h.disks {
		errs = append(errs, d.unmount(), d.mount())
	}
	return errors.Join(errs...)
}
