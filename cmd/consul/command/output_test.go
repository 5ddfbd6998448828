package command

import (
	"errors"
	"io"
	"os"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// onTerminal returns the output of print on a pseudo terminal.
func onTerminal(t *testing.T, print func(*App)) string {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = master.Close() }()
	fd := int(master.Fd())
	if err := unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	n, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	terminal, err := os.OpenFile("/dev/pts/"+strconv.Itoa(n), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	print(&App{Out: terminal, Err: terminal})
	if err := terminal.Close(); err != nil {
		t.Fatal(err)
	}
	shown, err := io.ReadAll(master)
	if err != nil && !errors.Is(err, unix.EIO) { // the end of a terminal
		t.Fatal(err)
	}
	return strings.ReplaceAll(string(shown), "\r\n", "\n")
}

func TestControlCharacters(t *testing.T) {
	const evil = "a\x1b[2Jb\x07\x7f\u009b1m\x9b\u202e\r\nforged: line\tü"
	const safe = `a\u001b[2Jb\u0007\u007f\u009b1m\x9b\u202e\r\nforged: line\tü`
	print := func(a *App) {
		a.Say("%s", evil)
		a.Say("%-*s|%v|%d", 3, "x", []string{evil}, 7)
		a.Fail("%q", "a\n")
		a.Fail("Error: %v", errors.New("one\x1b\ntwo"))
		a.Say("%s", Lines("rules\x1b\n\there\n"))
		a.Table([][]string{{"Name", "ID"}, {"n\tx\ny", evil}})
		_, _ = io.WriteString(a.Records(a.Out), "{\"\u009b\"}\n")
	}
	const want = safe + "\n" +
		"x  |[" + safe + "]|7\n" +
		`"a\n"` + "\n" +
		"Error: one\\u001b\n  two\n" +
		"rules\\u001b\n\there\n\n" +
		"Name     ID\n" + `n\tx\ny  ` + safe + "\n" +
		`{"\u009b"}` + "\n"
	if got := onTerminal(t, print); got != want {
		t.Errorf("on a terminal:\n%q\nwant\n%q", got, want)
	}
	var b strings.Builder
	print(&App{Out: &b, Err: &b})
	if piped := strings.Replace(want, `{"\u009b"}`, "{\"\u009b\"}", 1); b.String() != piped { // records are for programs
		t.Errorf("to a pipe:\n%q\nwant\n%q", b.String(), piped)
	}
}

func TestDataIsEscapedOnlyOnTerminal(t *testing.T) {
	print := func(a *App) { a.Data("%s", "a\x1b\xff\n") }
	if got := onTerminal(t, print); got != `a\u001b\xff\n`+"\n" {
		t.Errorf("on a terminal: %q", got)
	}
	var b strings.Builder
	print(&App{Out: &b})
	if b.String() != "a\x1b\xff\n\n" {
		t.Errorf("to a pipe: %q", b.String())
	}
}
