package command

import (
	"fmt"
	"strings"
)

// failure is an error that carries a command's final message and exit code.
type failure struct {
	text string // already escaped; empty if there is nothing to print
	code int
}

func (f failure) Error() string { return f.text }

// Failure returns an error that ends a command with a message and exit code 1. Unlike fmt.Errorf, it escapes control characters in
// each argument separately, as Fail does. The message is final, so do not wrap the error.
func Failure(format string, args ...any) error {
	return failure{fmt.Sprintf(format, escapeAll(args)...), 1}
}

// Exit returns an error that ends a command with an exit code and no message. It returns nil for the code 0.
func Exit(code int) error {
	if code == 0 {
		return nil
	}
	return failure{code: code}
}

// WithCode returns an error with the message of err and a different exit code.
func WithCode(code int, err error) error { return failure{failureOf(err).text, code} }

// AdviseNoLeader appends the next steps to an error that reports a missing leader.
func AdviseNoLeader(err error) error {
	f := failureOf(err)
	if strings.Contains(f.text, "No cluster leader") {
		f.text += "\n" + `Without a leader, "consul operator raft list-peers -stale" shows the servers. docs/guides/recovery.md has the next steps.`
	}
	return f
}

func failureOf(err error) failure {
	if f, ok := err.(failure); ok { // errors.As would drop the text of a wrapper
		return f
	}
	return failure{fmt.Sprint(escapedArg{err}), 1}
}

// Report prints the error of a command to standard error and returns the exit code, which is 0 for nil.
func (a *App) Report(err error) int {
	if err == nil {
		return 0
	}
	f := failureOf(err)
	if f.text != "" {
		a.Fail("%s", Lines(f.text))
	}
	return f.code
}
