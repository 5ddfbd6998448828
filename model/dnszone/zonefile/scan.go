package zonefile

import (
	"errors"
	"strings"
)

// ownMark is the prefix of a line whose record only this product understands. Other programs treat the line as a comment.
const ownMark = ";consul: "

// noBreakSpace takes the place of spaces in text that was copied from a web page.
const noBreakSpace = "\u00a0"

// statement is a directive or a record, which parentheses may spread over several lines.
type statement struct {
	line     int
	words    []string // quotes and escapes are kept
	indented bool     // the record inherits the previous record's name
	marked   bool     // the line began with ownMark
}

// scanner divides a zone file into statements.
type scanner struct {
	rest string
	line int
}

// next returns the next statement, or a statement without words at the end of the file. On error, st.line is the line of the error.
func (s *scanner) next() (st statement, err error) {
	for depth := 0; s.rest != "" || depth > 0; {
		if s.rest == "" {
			return st, errors.New("a parenthesis is opened and never closed")
		}
		var text string
		text, s.rest, _ = strings.Cut(s.rest, "\n")
		if s.line++; depth == 0 {
			st = statement{line: s.line}
			text, st.marked = strings.CutPrefix(text, ownMark)
			st.indented = strings.HasPrefix(text, " ") || strings.HasPrefix(text, "\t") || strings.HasPrefix(text, noBreakSpace)
		}
		if st.words, depth, err = split(st.words, text, depth); err != nil {
			return statement{line: s.line}, err
		}
		if depth == 0 && len(st.words) > 0 {
			break
		}
	}
	return st, nil
}

// split appends the words of a line, and returns how many parentheses are open after it.
func split(words []string, text string, depth int) ([]string, int, error) {
	start, quoted := -1, false
	end := func(at int) {
		if start >= 0 {
			words, start = append(words, text[start:at]), -1
		}
	}
	for i := 0; i < len(text); i++ {
		c := text[i]
		switch {
		case quoted && c != '"' && c != '\\':
		case c == ';':
			text = text[:i]
		case c == ' ', c == '\t', c == '\r', c == '\x1a': // DOS ends a file with Ctrl-Z
			end(i)
		case strings.HasPrefix(text[i:], noBreakSpace):
			end(i)
			i += len(noBreakSpace) - 1
		case c == '(':
			end(i)
			depth++
		case c == ')':
			end(i)
			if depth--; depth < 0 {
				return nil, 0, errors.New("a parenthesis is closed that was not opened")
			}
		default:
			if start < 0 {
				start = i
			}
			if quoted = quoted != (c == '"'); c == '\\' {
				i++
			}
		}
	}
	if quoted {
		return nil, 0, errors.New("a quote is not closed on its line")
	}
	end(len(text))
	return words, depth, nil
}
