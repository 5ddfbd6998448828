package setup

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"consul.internal/internal/hclconf"
	"consul.internal/model/trust"
)

const invitationVariable = "CONSUL_INVITATION"

func (r *enrollRun) readInvitation() (*trust.Code, error) {
	text, err := r.invitationText()
	switch {
	case err != nil:
		return nil, fmt.Errorf("could not read the invitation: %w", err)
	case len(bytes.TrimSpace(text)) == 0:
		return nil, errors.New(`no invitation was given: create one with "consul invite" at a server, and paste it or name it with -file`)
	}
	return trust.ParseCode(string(text))
}

func (r *enrollRun) invitationText() ([]byte, error) {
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
		if state, err := unix.IoctlGetTermios(int(terminal.Fd()), unix.TCGETS); err == nil {
			return r.prompt(terminal, state)
		}
	}
	return hclconf.Read("standard input", r.In)
}

// prompt reads a line without echo. Ctrl-C ends the line instead of the process, so that the echo always comes back.
func (r *enrollRun) prompt(terminal *os.File, state *unix.Termios) ([]byte, error) {
	fd, quiet, interrupt := int(terminal.Fd()), *state, state.Cc[unix.VINTR]
	quiet.Lflag = quiet.Lflag&^(unix.ECHO|unix.ISIG) | unix.ICANON
	quiet.Cc[unix.VEOL] = interrupt
	if err := unix.IoctlSetTermios(fd, unix.TCSETS, &quiet); err != nil {
		return nil, err
	}
	_, _ = io.WriteString(r.Err, "Paste the invitation (it is not shown): ") // see command.App.Say
	line := make([]byte, 4096)                                               // the longest line of a terminal
	n, _ := terminal.Read(line)                                              // an error gives no invitation
	r.Fail("")
	if slices.Contains(line[:n], interrupt) {
		n = 0
	}
	return line[:n], unix.IoctlSetTermios(fd, unix.TCSETSF, state) // TCSETSF keeps further pasted lines from the shell
}
