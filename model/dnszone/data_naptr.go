package dnszone

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// checkSubstitution checks the expression of a NAPTR record, such as "!^(.*)$!sip:\1@corp.example!i" (RFC 3402, section 3.2).
func checkSubstitution(text string) error {
	if text == "" {
		return nil
	}
	if strings.IndexByte(digits+`\i`, text[0]) >= 0 || strings.IndexByte(text, 0) >= 0 {
		return errors.New("it must begin with a delimiter such as !, and have no zero byte")
	}
	var parts []string
	start := 1
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case text[0]:
			parts, start = append(parts, text[start:i]), i+1
		}
	}
	if len(parts) != 2 || !only(text[start:], "i") {
		return errors.New("it needs three delimiters, as in !pattern!replacement!, and only the flag i may follow")
	}
	groups, err := countGroups(parts[0])
	if err != nil {
		return err
	}
	for rest := parts[1]; ; rest = rest[1:] {
		if _, rest, _ = strings.Cut(rest, `\`); rest == "" {
			return nil
		}
		if n := strings.IndexByte(digits, rest[0]); n == 0 || n > groups {
			return fmt.Errorf("the replacement refers to group %d, which the pattern lacks", n)
		}
	}
}

// patternPart is the kind of token that precedes the current position in a pattern.
type patternPart uint8

const (
	partNothing patternPart = iota // the start of the pattern or of a group
	partBar
	partAnchor
	partRepeat
	partAtom
)

// countGroups validates a POSIX extended regular expression, and returns the number of its groups. Package regexp cannot do this,
// because it lacks back references and allows empty alternatives.
func countGroups(pattern string) (groups int, err error) {
	last, open := partNothing, 0
	for rest := pattern; rest != "" && err == nil; {
		c, now := rest[0], partAtom
		rest = rest[1:]
		switch {
		case c == '\\': // checkSubstitution has seen that a character follows
			if n := strings.IndexByte(digits, rest[0]); n > groups {
				err = fmt.Errorf("the pattern refers to group %d before it begins", n)
			}
			rest = rest[1:]
		case c == '[':
			rest, err = skipBracket(rest)
		case c == '(':
			groups, open, now = groups+1, open+1, partNothing
		case c == '|' && last <= partBar, c == ')' && open > 0 && last == partBar:
			err = errors.New("an alternative is empty")
		case c == '|':
			now = partBar
		case c == ')' && open > 0:
			open--
		case c == '^', c == '$':
			now = partAnchor
		case c == '*', c == '+', c == '?', c == '{' && rest != "" && only(rest[:1], digits):
			if now = partRepeat; last != partAtom {
				err = fmt.Errorf("%c follows nothing that it can repeat: put a backslash before it", c)
			} else if c == '{' {
				rest, err = skipBounds(rest)
			}
		}
		last = now
	}
	switch {
	case err != nil:
		return 0, err
	case open > 0:
		return 0, errors.New("a parenthesis is not closed")
	case last <= partBar:
		return 0, errors.New("the pattern or an alternative is empty")
	}
	return groups, nil
}

// skipBounds returns what follows a repetition such as "{2,5}". Its argument begins after the brace.
func skipBounds(text string) (rest string, err error) {
	bounds, rest, closed := strings.Cut(text, "}")
	from, to, _ := strings.Cut(bounds, ",")
	if to == "" {
		to = from
	}
	least, errFrom := strconv.ParseUint(from, 10, 8)
	most, errTo := strconv.ParseUint(to, 10, 8)
	if !closed || errFrom != nil || errTo != nil || least > most {
		return "", errors.New("a repetition needs ascending bounds of at most 255, as in {2,5}")
	}
	return rest, nil
}

// skipBracket returns what follows a list such as "[^a-z]". Its argument begins after the bracket.
func skipBracket(text string) (rest string, err error) {
	rest = strings.TrimPrefix(text, "^")
	for first := true; rest != ""; first = false {
		if rest[0] == ']' && !first {
			return rest[1:], nil
		}
		var from, to int
		if from, rest, err = cutElement(rest); err != nil {
			return "", err
		}
		if len(rest) < 2 || rest[0] != '-' || rest[1] == ']' {
			continue
		}
		if to, rest, err = cutElement(rest[1:]); err != nil {
			return "", err
		}
		if from < 0 || to < from || strings.HasPrefix(rest, "-") {
			return "", errors.New("a range in brackets is not valid")
		}
	}
	return "", errors.New("a bracket is not closed")
}

// cutElement cuts the first character, or a class such as "[:digit:]", from a bracket expression. A class is returned as -1.
func cutElement(list string) (character int, rest string, err error) {
	if list[0] != '[' {
		return int(list[0]), list[1:], nil
	}
	if len(list) < 2 || !only(list[1:2], ":.=") {
		return -1, list[1:], nil // BIND does not take a bracket as the end of a range
	}
	classes := []string{"alnum", "alpha", "blank", "cntrl", "digit", "graph", "lower", "print", "punct", "space", "upper", "xdigit"}
	name, rest, closed := strings.Cut(list[2:], list[1:2]+"]")
	if !closed || name == "" || (list[1] == ':' && !slices.Contains(classes, name)) {
		return 0, "", errors.New("a class in brackets is not valid")
	}
	return -1, rest, nil
}
