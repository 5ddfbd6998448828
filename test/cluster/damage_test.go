//go:build linux

package cluster

import (
	"bytes"
	"context"
	le "encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/test/harness"
)

// flipKinds lists the kinds of files in which TestBitFlips flips a bit. share is the
// number of flips out of a hundred. The globs of a kind take turns.
var flipKinds = []struct {
	name  string
	globs []string
	share int
}{
	{"log entries", []string{"raft/wal/*.wal"}, 60},
	{"snapshots", []string{"raft/snapshots/*.snap"}, 20},
	{"node-id", []string{"node-id"}, 4},
	{"keyring", []string{"serf/local.keyring"}, 4},
	{"meta and peers", []string{"raft/wal/meta", "raft/mark", "raft/[cp]l[eu]*", "raft/members", "serf/local.snapshot"}, 12},
}

// gossipKey is an arbitrary key of 32 bytes.
const gossipKey = "cGxhaW5seS1ub3QtYS1zZWNyZXQtMDEyMzQ1Njc4OWE="

// TestBitFlips checks that a follower survives one flipped bit in its files. The
// follower repairs the damage, or refuses to start and names the file. In the end all
// servers hold the same state.
func TestBitFlips(t *testing.T) {
	harness.NotInCI(t, "it restarts a server and waits for the cluster after each flip")
	l := newLab(t, shape{servers: 3, expectAll: true, args: []string{
		"-encrypt=" + gossipKey,
		"-hcl=raft_snapshot_threshold = 800", "-hcl=raft_snapshot_interval = \"1s\"", "-hcl=raft_trailing_logs = 100",
	}})
	for _, a := range l.agents() {
		a.start()
	}
	l.awaitFormed()
	w := l.write(2, time.Millisecond, l.servers...)
	pause(l.ctx, 3*time.Second)
	w.end()
	for _, k := range flipKinds {
		f := flipper{lab: l}
		for i := range max(1, rounds(k.share/20, k.share)) {
			f.flip(k.name, k.globs[i%len(k.globs)])
		}
		figures(t, "one bit flipped in a follower's "+k.name, f.times,
			"repaired=%d rewritten=%d no-effect=%d refused-to-start=%d", f.repaired, f.rewritten, f.noEffect, f.refused)
	}
}

// flipper flips bits in the files of followers and counts the results.
type flipper struct {
	lab       *lab
	repaired  int // the server logged the damage and fetched the lost data
	rewritten int // the server rewrote the file
	noEffect  int // the flipped bit is still in the file, without effect
	refused   int // the server did not start, and named the file
	times     []time.Duration
}

// flip flips a bit in a file of one follower and classifies the result.
func (f *flipper) flip(kind, glob string) {
	l, t := f.lab, f.lab.t
	t.Helper()
	followers := l.followers()
	s := followers[l.rand.IntN(len(followers))]
	switch found, _ := filepath.Glob(filepath.Join(s.dir, glob)); {
	case len(found) > 0:
	case !strings.Contains(glob, "snapshots"):
		glob = "raft/members" // a follower that has just been repaired did not bootstrap a cluster and lacks the other files
	default: // no snapshot yet: /v1/snapshot makes the server write one
		if _, _, err := s.do(l.ctx, "GET", "/v1/snapshot?stale", nil); err != nil {
			t.Fatal(err)
		}
	}
	s.kill()
	bit, err := l.flipBit(s, glob)
	if errors.Is(err, errNoEntry) {
		// The server took a snapshot after the last write, so it takes none after the next.
		s.start()
		l.settle()
		if err := l.leader().put(l.ctx, "/v1/kv/after-snapshot", nil); err != nil {
			t.Fatal(err)
		}
		l.settle()
		s.kill()
		bit, err = l.flipBit(s, glob)
	}
	what := bit.what
	if err != nil {
		t.Errorf("%s of %s: %v", kind, s.name, err)
		s.start()
		l.settle()
		return
	}
	begin := time.Now()
	s.start()
	p := s.process()
	// The writes go on, so that the follower lacks entries if it lost any.
	w := l.write(1, 20*time.Millisecond, l.leader())
	_, err = await(l.ctx, 20*time.Second, func(ctx context.Context) error {
		if !p.Alive() {
			return nil
		}
		if err := l.complete(ctx); err != nil {
			return err
		}
		return l.caughtUp(ctx)
	})
	text, _ := os.ReadFile(p.Log())
	// The server logs one of these words when it finds damage.
	spoke := strings.Contains(string(text), "damaged") || strings.Contains(string(text), "checksum")
	switch {
	case err != nil:
		t.Errorf("%s of %s, %s: the server neither recovered nor refused to start: %v\n%s", kind, s.name, what, err, p.Tail(tail))
		s.kill()
	case !p.Alive():
		s.expectExit()
		file, _, _ := strings.Cut(what, ":")
		if !bytes.Contains(text, []byte(filepath.Base(file))) && !bytes.Contains(text, []byte(filepath.Base(filepath.Dir(file)))) {
			t.Errorf("%s of %s, %s: the server refused to start without naming the file:\n%s", kind, s.name, what, p.Tail(tail))
		}
		f.refused++
		t.Logf("%s of %s, %s: the server refused to start: %s", kind, s.name, what, lastLine(text))
	case spoke:
		f.repaired++
		f.times = append(f.times, time.Since(begin))
		t.Logf("%s of %s, %s: repaired after %v", kind, s.name, what, time.Since(begin).Round(time.Millisecond))
	case !bit.stillFlipped():
		f.rewritten++
		t.Logf("%s of %s, %s: the server rewrote the file", kind, s.name, what)
	default:
		f.noEffect++
		t.Logf("%s of %s, %s: no effect", kind, s.name, what)
	}
	if !s.alive() {
		if err := bit.undo(); err != nil {
			t.Fatal(err)
		}
		s.start()
	}
	w.end()
	l.settle()
	l.sameState()
}

func lastLine(text []byte) string {
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return lines[len(lines)-1]
}

// flippedBit is the position of a flipped bit, and the byte before and after the flip.
type flippedBit struct {
	what, path string
	at         int64
	was, is    byte
}

// undo restores the byte.
func (b flippedBit) undo() error {
	f, err := os.OpenFile(b.path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte{b.was}, b.at)
	return errors.Join(err, f.Close())
}

// stillFlipped reports whether the flipped byte is still in the file.
func (b flippedBit) stillFlipped() bool {
	data, err := os.ReadFile(b.path)
	return err == nil && b.at < int64(len(data)) && data[b.at] == b.is
}

// flipBit flips one random bit in a byte that is in use.
func (l *lab) flipBit(a *agent, glob string) (bit flippedBit, err error) {
	files, err := filepath.Glob(filepath.Join(a.dir, glob))
	if err != nil {
		return bit, err
	}
	if len(files) == 0 {
		return bit, fmt.Errorf("no file matches %s", glob)
	}
	slices.Sort(files)
	path := files[len(files)-1] // the newest, since older snapshots are not read
	var used []int64
	if strings.HasSuffix(path, ".wal") {
		path, used, err = l.entryInUse(a, files)
	} else {
		used, err = inUse(path)
	}
	if err != nil {
		return bit, err
	}
	if len(used) == 0 {
		return bit, fmt.Errorf("%s is empty", path)
	}
	at := used[l.rand.IntN(len(used))]
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return bit, err
	}
	defer f.Close()
	b := make([]byte, 1)
	if _, err := f.ReadAt(b, at); err != nil {
		return bit, err
	}
	mask := byte(1) << l.rand.IntN(8)
	bit = flippedBit{path: path, at: at, was: b[0], is: b[0] ^ mask}
	if _, err := f.WriteAt([]byte{bit.is}, at); err != nil {
		return bit, err
	}
	rel, err := filepath.Rel(a.dir, path)
	bit.what = fmt.Sprintf("%s: bit %#x of byte %d (%q)", rel, mask, at, b)
	return bit, errors.Join(err, f.Sync())
}

// markSlots are the offsets of the two slots in raft/mark.
var markSlots = [2]int64{0, 4096}

// markSize is the size of a slot in bytes.
const markSize = 28

// inUse returns the offsets of the bytes that have a meaning: the slots of raft/mark,
// and all bytes of other files.
func inUse(path string) (used []int64, err error) {
	if filepath.Base(path) == "mark" {
		for _, at := range markSlots {
			for i := range int64(markSize) {
				used = append(used, at+i)
			}
		}
		return used, nil
	}
	fi, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	for i := range fi.Size() {
		used = append(used, i)
	}
	return used, nil
}

// A segment of the log has a header and then frames: 8 bytes and a payload, padded to a
// multiple of 8. A frame is an entry or ends a batch. The index of the first entry is
// in the header; the others count up from it.
const (
	segmentHeader = 32
	frameHeader   = 8
	frameEntry    = 1
)

// logEntry is the position of a log entry in a segment.
type logEntry struct {
	path     string
	index    uint64
	at, size int64 // of the frame, payload included
}

// entries lists the entries of a segment, including those of the last batch.
func entries(path string) (list []logEntry, err error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if len(data) < segmentHeader {
		return nil, fmt.Errorf("%s is truncated", path)
	}
	index := le.LittleEndian.Uint64(data[8:])
	for at := int64(segmentHeader); at+frameHeader <= int64(len(data)) && data[at] != 0; {
		size := int64(0)
		if data[at] == frameEntry {
			size = int64(le.LittleEndian.Uint32(data[at+4:]))
			if at+frameHeader+size > int64(len(data)) {
				return nil, fmt.Errorf("%s: entry %d is truncated", path, index)
			}
			list = append(list, logEntry{path, index, at, frameHeader + size})
			index++
		} else if data[at] != 3 { // 3 ends a batch; any other type is the index at the end of a full segment
			break
		}
		at += frameHeader + (size+7)/8*8
	}
	return list, nil
}

// errNoEntry is the error of entryInUse if the newest snapshot covers the whole log.
var errNoEntry = errors.New("the log has no entry after the newest snapshot")

// entryInUse picks a random log entry after the newest snapshot and returns the offsets
// of its bytes. All entries are committed, since no writer was active when the server
// ended.
func (l *lab) entryInUse(a *agent, segments []string) (path string, used []int64, err error) {
	snapshots, err := filepath.Glob(filepath.Join(a.dir, "raft/snapshots/*.snap"))
	if err != nil {
		return "", nil, err
	}
	snapshot := uint64(0)
	if len(snapshots) > 0 {
		if _, err := fmt.Sscanf(filepath.Base(slices.Max(snapshots)), "%d-", &snapshot); err != nil {
			return "", nil, err
		}
	}
	var list []logEntry
	for _, s := range segments {
		more, err := entries(s)
		if err != nil {
			return "", nil, err
		}
		list = append(list, more...)
	}
	list = slices.DeleteFunc(list, func(e logEntry) bool { return e.index <= snapshot })
	if len(list) == 0 {
		return "", nil, errNoEntry
	}
	e := list[l.rand.IntN(len(list))]
	for i := range e.size {
		if i < 1 || i >= 4 { // three bytes of the frame header are unused
			used = append(used, e.at+i)
		}
	}
	return e.path, used, nil
}

// sameHashes has the leader compare the hashes of all servers' states. A difference
// fails the test although the servers would repair it: no fault of these tests may
// cause one.
func (l *lab) sameHashes() {
	l.t.Helper()
	if _, err := await(l.ctx, longWait, func(ctx context.Context) error {
		out, _, err := l.leader().do(ctx, "PUT", "/v1/operator/raft/compare", nil)
		if err != nil {
			return err
		}
		var said struct {
			Same    bool
			Servers []struct{ Node, Hash string }
		}
		if err := json.Unmarshal(out, &said); err != nil {
			return err
		}
		hashes := map[string]bool{}
		for _, s := range said.Servers {
			if s.Hash != "" {
				hashes[s.Hash] = true
			}
		}
		switch {
		case len(hashes) > 1:
			l.t.Errorf("THE SERVERS' STATES HAVE DIFFERENT HASHES: %s", out)
			return nil
		case !said.Same || len(said.Servers) != len(l.servers):
			return fmt.Errorf("not all servers were compared: %s", out)
		}
		return nil
	}); err != nil {
		l.t.Errorf("the servers' states were not compared: %v", err)
	}
}
