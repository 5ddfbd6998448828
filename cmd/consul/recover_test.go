package main

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/cmd/consul/commandtest"
	"consul.internal/store"
	"consul.internal/store/disklog"
	"consul.internal/test/harness"
)

// storeEntry creates a log with one entry in raft's directory.
func storeEntry(t *testing.T, dir string, e *raft.Log) {
	mark, _, err := disklog.OpenMark(filepath.Join(dir, "mark"))
	harness.Must(t, err)
	log := harness.Good(disklog.OpenLog(disklog.Config{
		Dir: filepath.Join(dir, "wal"), SegmentSize: 4096, Mark: mark, Gate: disklog.NewGate(zap.NewNop()), Logger: zap.NewNop(),
	}))(t)
	harness.Must(t, log.StoreLog(e), log.Close(), os.Mkdir(filepath.Join(dir, "snapshots"), 0o700))
}

func TestRaftRecover(t *testing.T) {
	const members = `{"Self":"i1","Names":{"i1":"s1"},"Servers":[{"ID":"i1","Address":"a:1"},{"ID":"i2","Address":"b:1"},{"ID":"i3","Address":"c:1"}]}`
	owner := os.Geteuid()
	if owner == 0 {
		owner = 4711
	}
	for _, tt := range []struct {
		args, answer  string
		code          int
		written, text string
	}{
		{"-yes", "", 0, "i1", "next start"},
		{"-keep=c:1 -keep=s1", "yes\n", 0, "i1i3", "other servers of the new list"},
		{"", "", 1, "", "Nothing was changed"},
		{"-dry-run -yes", "", 0, "", "New servers:\nNode  ID  Address  Voter\ns1    i1  a:1      true\n\n"},
		{"-yes -keep=i2", "", 1, "", "leaves out this server"},
		{"-yes -keep=s1 -keep=s9", "", 1, "", "-keep=s9 matches 0"},
		{"-yes -keep=s1 -keep=s9", "", 1, "", "may be newer or older. Compare the last log entries"},
		{"-yes -keep=s1 -keep=s9", "", 1, "", "Last log entry of this server: term 3, index 41, time 2023-11-14 22:13:20 UTC\n"},
		{"-yes -data-dir=" + t.TempDir(), "", 1, "", "has no raft data"},
	} {
		dir := t.TempDir()
		path := func(name string) string { return filepath.Join(dir, "raft", name) }
		if err := errors.Join(os.Mkdir(path(""), 0o700), os.WriteFile(path("lock"), nil, 0o600), os.Chown(path("lock"), owner, -1),
			disklog.WriteSealed(path("members"), "consul-members 1", json.RawMessage(members))); err != nil {
			t.Fatal(err)
		}
		storeEntry(t, path(""), &raft.Log{Term: 3, Index: 41, AppendedAt: time.Unix(1700000000, 0)})
		code, out, errs := commandtest.RunWith(t, commands(), tt.answer, strings.Fields("operator raft recover -data-dir="+dir+" "+tt.args)...)
		var peers []store.Peer
		if info, err := os.Stat(path("peers.json")); err == nil {
			raw, _ := os.ReadFile(path("peers.json"))
			if err := json.Unmarshal(raw, &peers); err != nil || int(info.Sys().(*syscall.Stat_t).Uid) != owner {
				t.Errorf("%s: the server cannot read peers.json: %v", tt.args, err)
			}
		}
		written := ""
		for _, p := range peers {
			written += p.ID
		}
		if code != tt.code || written != tt.written || !strings.Contains(out+errs, tt.text) {
			t.Errorf("%s: exit %d, wrote %q\n%s%s", tt.args, code, written, out, errs)
		}
	}
}
