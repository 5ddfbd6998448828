package setup

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"consul.internal/internal/hclconf"
	"consul.internal/model/trust"
)

const invitationVariable = "CONSUL_INVITATION"

// pastePause is how long to wait for Enter after the last line of a wrapped invitation.
const pastePause = 5 * time.Second

func (r *enrollRun) readInvitation() (*trust.Code, error) {
	text, err := r.invitationText(true)
	switch {
	case err != nil:
		return nil, fmt.Errorf("could not read the invitation: %w", err)
	case len(bytes.TrimSpace(text)) == 0:
		return nil, errors.New(`no invitation was given: create one with "consul invite" on a server, and paste it or use -file`)
	}
	return trust.ParseCode(string(text))
}

// hasInvitationOf returns false if the command was given an invitation other than the machine's. It does not prompt for an invitation.
func (r *enrollRun) hasInvitationOf(m *trust.Machine) bool {
	if r.existing && r.file == "" { // a client agent needs none, so standard input may never end
		return true
	}
	text, _ := r.invitationText(false) // the file may have been deleted after its use
	code, err := trust.ParseCode(string(text))
	return err != nil || code.ID() == m.Invitation
}

func (r *enrollRun) invitationText(mayPrompt bool) ([]byte, error) {
	terminal, isFile := r.In.(*os.File)
	switch given := os.Getenv(invitationVariable); {
	case r.file == "" && given != "":
		return []byte(given), nil
	case r.file != "" && r.file != "-":
		f, err := os.Open(r.file)
		if err != nil { // the message leaves out the name, which may be the invitation itself
			return nil, fmt.Errorf("%w: check the name after -file", errors.Unwrap(err))
		}
		defer f.Close()
		return hclconf.Read(r.file, f)
	case isFile:
		state, err := unix.IoctlGetTermios(int(terminal.Fd()), getTerminal)
		if err == nil && mayPrompt {
			return r.prompt(terminal, state)
		} else if err == nil {
			return nil, nil
		}
	}
	return hclconf.Read("standard input", r.In)
}

// prompt reads without echo. Ctrl-C ends the line instead of the process, so that echo is always restored.
func (r *enrollRun) prompt(terminal *os.File, state *unix.Termios) ([]byte, error) {
	fd, quiet, interrupt := int(terminal.Fd()), *state, state.Cc[unix.VINTR]
	quiet.Lflag = quiet.Lflag&^(unix.ECHO|unix.ISIG) | unix.ICANON
	quiet.Cc[unix.VEOL] = interrupt
	if err := unix.IoctlSetTermios(fd, setTerminal, &quiet); err != nil {
		return nil, err
	}
	_, _ = io.WriteString(r.Err, "Paste the invitation (it is not shown): ") // see command.App.Say
	text := readPasted(terminal, interrupt)
	r.Fail("")
	return text, unix.IoctlSetTermios(fd, flushAndSetTerminal, state) // the flush keeps further pasted lines from the shell
}

// readPasted reads lines until they form a complete invitation, because a mail program may have wrapped it.
// It also stops when no line has come for pastePause.
func readPasted(terminal *os.File, interrupt byte) (text []byte) {
	line := make([]byte, 4096) // the longest line of a terminal
	for {
		n, err := terminal.Read(line)
		if slices.Contains(line[:n], interrupt) {
			return nil
		}
		text = append(text, line[:n]...)
		if _, invalid := trust.ParseCode(string(text)); invalid == nil || err != nil || n <= 1 {
			return text
		}
		if ready, _ := unix.Poll([]unix.PollFd{{Fd: int32(terminal.Fd()), Events: unix.POLLIN}}, int(pastePause.Milliseconds())); ready == 0 {
			return text
		}
	}
}
