package gossip

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"consul.internal/internal/durable"
	"go.uber.org/zap"
)

const (
	// maxSnapshot limits how much of the snapshot file is read. Serf compacts the file when it
	// reaches 256 bytes per member, or 2.5 MB for 10,000 members.
	maxSnapshot = 64 << 20
	// maxLine is the maximum length of a snapshot line, which holds a name and an address.
	maxLine = 4096
)

// prepareSnapshot creates serf's snapshot file with the right permissions, and returns the members
// in it. Invalid lines are skipped.
func prepareSnapshot(path string, rejoinAfterLeave bool) ([]Remembered, error) {
	if path == "" {
		return nil, nil
	}
	if err := durable.MkdirAll(filepath.Dir(path)); err != nil {
		return nil, fmt.Errorf("could not create the directory for the file of known gossip members: %w", err)
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, durable.FileMode)
	if err != nil {
		if errors.Is(err, fs.ErrPermission) {
			return nil, fmt.Errorf("could not open the file of known gossip members: %w; give it to the user that the agent runs as", err)
		}
		return nil, fmt.Errorf("could not open the file of known gossip members: %w", err)
	}
	known, err := readSnapshot(io.LimitReader(f, maxSnapshot), rejoinAfterLeave)
	if err = errors.Join(err, f.Chmod(durable.FileMode), f.Close()); err != nil {
		return nil, fmt.Errorf("could not read the file of known gossip members: %w", err)
	}
	return known, nil
}

// keepSnapshot recreates serf's snapshot file if it was deleted, because serf panics if the file is missing during a compaction.
// Until the next compaction, serf keeps writing to the deleted file.
func (p *Pool) keepSnapshot() {
	path := p.cfg.SnapshotPath
	if path == "" {
		return
	}
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return
	}
	_, err := prepareSnapshot(path, p.cfg.RejoinAfterLeave)
	p.log.Warn("serf: the file of known gossip members was deleted; "+
		`after a restart this agent may need retry_join or "consul join" to find its pool: `+
		"delete nothing in data_dir while the agent runs", zap.String("file", path), zap.Error(err))
}

func readSnapshot(r io.Reader, rejoinAfterLeave bool) ([]Remembered, error) {
	alive := map[string]netip.AddrPort{}
	lines := bufio.NewReaderSize(r, maxLine)
	for {
		line, err := lines.ReadSlice('\n')
		if errors.Is(err, bufio.ErrBufferFull) {
			continue // an overlong line is corrupt
		}
		if err != nil {
			if errors.Is(err, io.EOF) {
				break
			}
			return nil, err
		}
		verb, rest, _ := strings.Cut(strings.TrimSuffix(string(line), "\n"), " ")
		switch verb {
		case "alive:":
			name, addr, _ := strings.Cut(rest, " ")
			if at, err := netip.ParseAddrPort(addr); err == nil && ValidName(name) == nil && len(alive) < maxMembers {
				alive[name] = at
			}
		case "not-alive:":
			delete(alive, rest)
		case "leave":
			if !rejoinAfterLeave {
				clear(alive)
			}
		}
	}
	var known []Remembered
	for name, at := range alive {
		known = append(known, Remembered{name, at})
	}
	return sortRemembered(known), nil
}

// sortRemembered sorts members by their addresses, and removes repetitions.
func sortRemembered(all []Remembered) []Remembered {
	slices.SortFunc(all, func(a, b Remembered) int { return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Name, b.Name)) })
	return slices.Compact(all)
}
