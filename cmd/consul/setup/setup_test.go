package setup

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"consul.internal/cmd/consul/command"
	"consul.internal/model/trust"
	"golang.org/x/sys/unix"
)

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
}

func invitation() string {
	return (&trust.Code{Secret: trust.NewSecret(), Root: "00", Datacenter: "fra", Servers: []string{"192.0.2.1:8300"}}).Encode()
}

func TestRefusals(t *testing.T) {
	secret := invitation()
	for _, tt := range []struct{ line, input, file, text, want string }{
		{line: "enroll", want: "no invitation was given"},
		{line: "enroll", input: secret[:50], want: "cut short"},
		{line: "enroll " + secret, want: "cannot be an argument"},
		{line: "enroll -file=" + secret, want: "check the name after -file"},
		{line: "enroll -node=a/b", want: "is not valid"},
		{line: "enroll -bind=0.0.0.0", want: "must be exactly one of this machine's addresses"},
		{line: "enroll", file: "config/a.hcl", text: `retry_join = ["a"]`, want: "sets retry_join"},
		{line: "enroll", file: "config/a.hcl", text: `log_level = "loud"`, want: "Invalid log level"},
		{line: "enroll", file: "config/a.hcl", text: `service { name = "web" }`, want: "no invitation was given"},
		{line: "init -datacenter=service", want: "choose another"},
		{line: "init", file: "config/agent.hcl", text: `server = true domain = "a"`, want: "sets domain:"},
		{line: "init -domain=.", want: "give a host name"},
		{line: "init -domain=a..b", want: "give a host name"},
		{line: "init -domain=corp -restore=setup.go", want: "-domain"},
		{line: "init", file: "config/enrolment.hcl", text: "server = true", want: "identity is lost"},
		{line: "init", file: "data/raft/log", want: "data of another server"},
		{line: "init -restore=setup.go", want: "could not read the snapshot"},
	} {
		dir, entries := t.TempDir(), 0
		if tt.file != "" {
			writeFile(t, filepath.Join(dir, tt.file), tt.text)
			entries++
		}
		var out strings.Builder
		args := slices.Insert(strings.Fields(tt.line), 1, "-dir="+dir, "-node=a", "-bind=127.0.0.1")
		code := Commands().Run(&command.App{In: strings.NewReader(tt.input), Out: &out, Err: &out}, "", args)
		if code != 1 || !strings.Contains(out.String(), tt.want) || strings.Contains(out.String(), secret[:30]) {
			t.Errorf("%s: exit %d, want %q and no secret: %s", tt.line, code, tt.want, &out)
		}
		if left, _ := os.ReadDir(dir); len(left) != entries {
			t.Errorf("%s has left %v", tt.line, left)
		}
	}
}

func TestBlockedPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := &command.App{In: strings.NewReader(invitation()), Out: io.Discard, Err: io.Discard}
		r, dials := &enrollRun{setup: newSetup(app.New("", "", ""))}, 0
		r.dir, r.node = filepath.Join(t.TempDir(), "new"), "a"
		r.dial = func(ctx context.Context, _ string) (net.Conn, error) {
			dials++
			<-ctx.Done()
			return nil, ctx.Err()
		}
		if err := r.run(t.Context(), r.create, r.hasInvitationOf); err == nil || dials != attempts || exists(r.dir) {
			t.Errorf("got %v after %d dials; files are left: %t", err, dials, exists(r.dir))
		}
	})
}

func TestWrappedInvitationAtThePrompt(t *testing.T) {
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET, 0) // gives one line to each read, as a terminal does
	if err != nil {
		t.Fatal(err)
	}
	keyboard, terminal := os.NewFile(uintptr(ends[0]), "keyboard"), os.NewFile(uintptr(ends[1]), "terminal")
	defer keyboard.Close()
	defer terminal.Close()
	code := trust.Code{Secret: trust.NewSecret(), Root: "00", Datacenter: "fra", Servers: []string{"10.0.0.1:8300"}}
	for line := range slices.Chunk([]byte(code.Encode()), 30) {
		if _, err := keyboard.WriteString(string(line) + "\n"); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := trust.ParseCode(string(readPasted(terminal, 3))); err != nil || got.ID() != code.ID() {
		t.Errorf("got %v, %v", got, err)
	}
}
