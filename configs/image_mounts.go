package configs

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"consul.internal/model/condition"
)

// Mount is a mounted file system.
type Mount struct {
	Point string
	Root  string // the directory of the file system that appears at Point; not "/" for most bind mounts
	Type  string
}

// outlastsContainer reports whether the mount's files remain when the container is replaced. A tmpfs ends with the container,
// unless only a part of it is mounted, which shows that it belongs to the host.
func (m Mount) outlastsContainer() bool {
	inMemory := m.Type == "tmpfs" || m.Type == "ramfs"
	return m.Point != "/" && (!inMemory || m.Root != "/")
}

// mounts returns the mounts of this process, or nil if the system does not list them.
func mounts() []Mount {
	text, _ := os.ReadFile("/proc/self/mountinfo") // on error the list is empty
	return parseMounts(string(text))
}

// parseMounts parses the format of mountinfo; see proc(5).
func parseMounts(text string) (all []Mount) {
	for line := range strings.Lines(text) {
		mount, system, _ := strings.Cut(line, " - ")
		fields := strings.Fields(mount)
		if len(fields) < 5 {
			continue
		}
		m := Mount{Point: fields[4], Root: fields[3]}
		m.Type, _, _ = strings.Cut(system, " ")
		if point, err := strconv.Unquote(`"` + m.Point + `"`); err == nil { // a space is written as \040
			m.Point = point
		}
		all = append(all, m)
	}
	return all
}

// VolatileDirs returns the directories in which the agent stores data that would be lost with its container. It returns nil
// outside the image.
func (s *Settings) VolatileDirs(host Host) (dirs []condition.VolatileDir) {
	if s.input == nil || !s.input.Image.Inside() || host.Mounts == nil {
		return nil
	}
	stored := []condition.VolatileDir{{Key: "data_dir", Path: s.Paths.DataDir}, {Key: "identity_dir", Path: s.Paths.IdentityDir}}
	if s.Snapshots.Interval != 0 {
		stored = append(stored, condition.VolatileDir{Key: "snapshots.path", Path: s.Snapshots.Path})
	}
	all := host.Mounts()
	for _, d := range stored {
		if isVolatile(all, d.Path) {
			dirs = append(dirs, d)
		}
	}
	return dirs
}

// isVolatile reports whether the files at path are known to end with the container.
func isVolatile(all []Mount, path string) bool {
	m, found := mountOf(all, realPath(path))
	return path != "" && found && !m.outlastsContainer()
}

// avoidVolatileDataDir replaces a configured data_dir that is unused and on no volume with the image's directory. The official image
// overrides that key, so files that were written for it often name a directory below /tmp. The flag and the variable apply in both images.
func (l *loader) avoidVolatileDataDir(host Host) {
	image, configured := l.in.Image, value(l.merged.DataDir)
	explicit := image.DataDir != "" || (l.in.given("data-dir") != "" && !l.in.isDefaultCommand())
	if !image.Inside() || l.in.Dev || explicit || host.Mounts == nil || hasAgentData(configured) {
		return
	}
	const writable = 2 // W_OK; a container with another user may be unable to use the image's directory
	all := host.Mounts()
	if !isVolatile(all, configured) || isVolatile(all, image.dataDir()) || syscall.Access(image.dataDir(), writable) != nil {
		return
	}
	l.merged.DataDir = new(image.dataDir())
	l.warnings = append(l.warnings, fmt.Sprintf(
		"data_dir has no effect, because %s is on no volume, so the agent uses %s: remove the key, or mount a volume there before the first start",
		configured, image.dataDir()))
}

// mountOf returns the mount that contains path. Of two mounts at one point, the later hides the earlier.
func mountOf(all []Mount, path string) (deepest Mount, found bool) {
	for _, m := range all {
		if within(m.Point, path) && len(m.Point) >= len(deepest.Point) {
			deepest, found = m, true
		}
	}
	return deepest, found
}

// realPath resolves the symbolic links in the part of path that exists.
func realPath(path string) string {
	path = absolute(path)
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if parent := filepath.Dir(path); parent != path && path != "" {
		return filepath.Join(realPath(parent), filepath.Base(path))
	}
	return path
}
