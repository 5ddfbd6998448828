package snapshot

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"consul.internal/cmd/consul/command"
	"consul.internal/internal/snapfile"
)

// pipe is a reader that cannot seek.
type pipe struct{ io.Reader }

func (pipe) Seek(int64, int) (int64, error) { return 0, errors.ErrUnsupported }

func TestRestore(t *testing.T) {
	archive, state := someArchive(t), someState(t)
	var present bytes.Buffer
	if err := snapfile.Write(&present, snapfile.Meta{Index: 99, Size: int64(len(state))}, bytes.NewReader(state)); err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct {
		flags               restorer
		answer              string // "" runs without a terminal
		unwritable, damaged bool
		restored, saved     bool
		want                string
	}{
		"script":               {restored: true, saved: true, want: "archive's index 17"},
		"script, no directory": {unwritable: true, restored: true, want: "Warning: the present state is not saved"},
		"terminal, no room":    {answer: "yes", unwritable: true, want: "-no-backup"},
		"yes":                  {answer: "yes", restored: true, saved: true, want: "[yes/no]"},
		"no":                   {answer: "\n", want: "Nothing was changed"},
		"-yes":                 {flags: restorer{yes: true}, answer: "no", restored: true, saved: true, want: "To go back"},
		"-dry-run":             {flags: restorer{dryRun: true}, want: "Index 17 99 Nodes 1 1 Service instances 1 1 Keys 3 3 Dry run"},
		"-no-backup":           {flags: restorer{noBackup: true}, restored: true, want: "Restored snapshot"},
		"-backup exists":       {flags: restorer{backup: "."}, want: "exists already"},
		"damaged":              {damaged: true, want: "unexpected EOF"},
	} {
		t.Run(name, func(t *testing.T) {
			taken, _ := snapshotAgent(t, present.Bytes())
			dir := t.TempDir()
			t.Chdir(dir)
			if tt.unwritable { // root ignores modes
				if err := os.Remove(dir); err != nil {
					t.Fatal(err)
				}
			}
			var out strings.Builder
			r, content := tt.flags, archive
			r.Command = snapshotRestoreCommand(&command.App{In: strings.NewReader(tt.answer), Out: &out, Err: &out})
			r.agent, _ = r.Open()
			if tt.damaged {
				content = content[:len(content)/2]
			}
			if err := r.restore(pipe{bytes.NewReader(content)}, tt.answer != ""); err != nil {
				out.WriteString(err.Error())
			}
			files, _ := filepath.Glob("*")
			if (taken.Len() > 0) != tt.restored || (len(files) > 0) != tt.saved || !strings.Contains(strings.Join(strings.Fields(out.String()), " "), tt.want) {
				t.Fatalf("sent %d bytes, wrote %q\n%s", taken.Len(), files, &out)
			}
			if tt.restored && !bytes.Equal(taken.Bytes(), archive) {
				t.Error("the agent got another archive")
			}
			for _, file := range files {
				got, _ := os.ReadFile(file)
				if info, err := os.Stat(file); err != nil || info.Mode() != 0o600 || !bytes.Equal(got, present.Bytes()) {
					t.Errorf("%s is not a private copy of the present state: %v", file, err)
				}
			}
		})
	}
}

func TestWayBackKeepsItsTarget(t *testing.T) {
	r := restorer{Command: snapshotRestoreCommand(new(command.App))}
	err := r.Flags.Parse([]string{"-datacenter=ams", "-http-addr=other:8500", "-token=secret"})
	if got, want := r.restoreCommand("b.snap"), "consul snapshot restore -datacenter=ams -http-addr=other:8500 b.snap"; err != nil || got != want {
		t.Errorf("restoreCommand = %q, %v; want %q", got, err, want)
	}
}
