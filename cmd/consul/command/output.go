package command

import (
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"
	"unicode"
	"unicode/utf8"

	"github.com/mattn/go-isatty"
)

// Say prints a line to standard output. Write errors are ignored, because there is no other stream to report them on.
//
// Control characters in the arguments are escaped, even if the output is a pipe. This keeps text written by other users from
// controlling a terminal or injecting lines. Pass multi-line arguments as Lines.
func (a *App) Say(format string, args ...any) {
	_, _ = fmt.Fprintf(a.Out, format+"\n", escapeAll(args)...)
}

// Fail is like Say, but prints to standard error. It adds the next step to a message that quotes a refusal from the agent.
func (a *App) Fail(format string, args ...any) {
	text := fmt.Sprintf(format+"\n", escapeAll(args)...)
	if next := a.refusals.take(text); next != "" {
		text += next + "\n"
	}
	_, _ = io.WriteString(a.Err, text)
}

// Data is like Say, but escapes control characters only if standard output is a terminal. Use it for keys and values that other
// programs read.
func (a *App) Data(format string, args ...any) {
	if isTerminal(a.Out) {
		args = escapeAll(args)
	}
	_, _ = fmt.Fprintf(a.Out, format+"\n", args...)
}

// Table prints rows in aligned columns. The first row is the header. Cells are escaped as in Say. The table is printed with a
// single write, so that a reader that exits early, such as "grep -q", does not kill the command with SIGPIPE.
func (a *App) Table(rows [][]string) {
	var text strings.Builder
	// Separate columns by two spaces, because cells may contain single spaces.
	w := tabwriter.NewWriter(&text, 0, 8, 2, ' ', 0)
	for _, row := range rows {
		cells := make([]string, len(row))
		for i, cell := range row {
			cells[i] = escape(cell, false)
		}
		_, _ = fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	_ = w.Flush()                               // a Builder does not fail
	_, _ = io.WriteString(a.Out, text.String()) // write errors are ignored; see Say
}

// Records wraps w, whose content is destined for standard output. If standard output is a terminal,
// the wrapper escapes control characters other than tabs and newlines. A write must not split a
// UTF-8 sequence.
func (a *App) Records(w io.Writer) io.Writer {
	if isTerminal(a.Out) {
		return escaper{w}
	}
	return w
}

type escaper struct{ w io.Writer }

func (e escaper) Write(p []byte) (int, error) {
	if _, err := io.WriteString(e.w, escape(string(p), true)); err != nil {
		return 0, err
	}
	return len(p), nil
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && isatty.IsTerminal(f.Fd())
}

// Lines marks an argument to Say or Fail as multi-line text, such as JSON or policy rules. Its
// newlines and tabs are not escaped.
type Lines string

// escapedArg formats an argument as fmt does and escapes the result.
type escapedArg struct{ arg any }

func escapeAll(args []any) []any {
	out := make([]any, len(args))
	for i, arg := range args {
		if _, number := arg.(int); number { // a width for %*s must remain an int
			out[i] = arg
		} else {
			out[i] = escapedArg{arg}
		}
	}
	return out
}

func (e escapedArg) Format(f fmt.State, verb rune) {
	text := fmt.Sprintf(fmt.FormatString(f, verb), e.arg)
	switch arg := e.arg.(type) {
	case Lines:
		text = escape(text, true)
	case error:
		// Configuration errors span several lines, one per problem. Indent them to set them
		// apart from the command's own output.
		text = strings.ReplaceAll(escape(plainError(text, arg), true), "\n", "\n  ")
	default:
		text = escape(text, false)
	}
	_, _ = io.WriteString(f, text)
}

// escape replaces control characters, including Unicode bidirectional controls, with Go-style
// escape sequences. If lines is true, tabs and newlines are preserved.
func escape(text string, lines bool) string {
	var b strings.Builder
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRuneInString(text[i:])
		switch c := text[i : i+size]; {
		case lines && (r == '\n' || r == '\t' || strings.HasPrefix(text[i:], "\r\n")):
			b.WriteString(c)
		case r == '\n':
			b.WriteString(`\n`)
		case r == '\r':
			b.WriteString(`\r`)
		case r == '\t':
			b.WriteString(`\t`)
		case r == utf8.RuneError && size == 1:
			// A terminal may read a single byte above 0x7f as a control character.
			fmt.Fprintf(&b, `\x%02x`, c)
		case unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) || r == '\u2028' || r == '\u2029':
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteString(c)
		}
		i += size
	}
	return b.String()
}
