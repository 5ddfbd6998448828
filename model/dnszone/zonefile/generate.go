package zonefile

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"consul.internal/model/dnszone"
)

const (
	// perGenerated is the overhead in bytes that each $GENERATE record counts towards MaxText, on top of its text. Skipped records
	// count too, so their number is also bounded.
	perGenerated = 100
	// maxWord is the text length of the largest record data if every byte is escaped as \DDD.
	maxWord = 4 * dnszone.MaxSetBytes
)

// generate executes "$GENERATE START-STOP[/STEP] NAME [TTL] [CLASS] TYPE DATA". The DNS library's implementation ignores $TTL.
func (p *parser) generate(at Place, args []string, in scope) error {
	span, by, _ := strings.Cut(args[0], "/")
	from, to, _ := strings.Cut(span, "-")
	start, err1 := strconv.ParseUint(from, 10, 31)
	stop, err2 := strconv.ParseUint(to, 10, 31)
	step, err3 := strconv.ParseUint(cmp.Or(by, "1"), 10, 31)
	if cmp.Or(err1, err2, err3) != nil || stop < start || step == 0 {
		return fmt.Errorf("%.40q is not a range for $GENERATE, such as 1-100 or 0-254/2", args[0])
	}
	if (stop-start)/step >= dnszone.MaxZoneRecords {
		return fmt.Errorf("the range %s is too long: the limit on records in one DNS zone is %d", args[0], dnszone.MaxZoneRecords)
	}
	words, err := unquoted(args[1:])
	if err != nil {
		return err
	}
	for n := start; n <= stop; n += step {
		st := statement{words: make([]string, len(words))}
		if err := p.count(perGenerated); err != nil {
			return err
		}
		for i, word := range words {
			if st.words[i], err = substitute(word, int(n)); err != nil {
				return err
			}
			if err := p.count(len(st.words[i])); err != nil {
				return err
			}
		}
		if err := p.record(at, st, &in); err != nil {
			return err
		}
	}
	return nil
}

// unquoted splits the quoted DATA argument of $GENERATE into words. BIND requires quotes around data that has several words.
func unquoted(words []string) ([]string, error) {
	last := len(words) - 1
	data, quoted := strings.CutPrefix(words[last], `"`)
	if _, err := dnszone.ParseType(words[last-1]); err != nil || !quoted {
		return words, nil
	}
	words, _, err := split(slices.Clone(words[:last]), strings.ReplaceAll(strings.TrimSuffix(data, `"`), `\"`, `"`), 0)
	return words, err
}

// substitute replaces each $ and ${OFFSET,WIDTH,BASE} by a number.
func substitute(word string, n int) (string, error) {
	var out strings.Builder
	for rest := word; rest != ""; {
		size, text := 1, rest[:1]
		switch {
		case strings.HasPrefix(rest, `\$`), strings.HasPrefix(rest, "$$"):
			size, text = 2, "$"
		case rest[0] == '\\' && len(rest) > 1:
			size, text = 2, rest[:2]
		case strings.HasPrefix(rest, "${"):
			modifier, _, closed := strings.Cut(rest[2:], "}")
			if size, text = len(modifier)+3, modified(modifier, n); !closed || text == "" {
				return "", fmt.Errorf("%.60q needs the form ${OFFSET,WIDTH,BASE}, with one of the bases d, o, x, X, n and N", word)
			}
		case rest[0] == '$':
			text = strconv.Itoa(n)
		}
		if out.WriteString(text); out.Len() > maxWord {
			return "", fmt.Errorf("%.60q becomes too long for a record", word)
		}
		rest = rest[size:]
	}
	return out.String(), nil
}

// modified formats n according to a modifier "OFFSET[,WIDTH[,BASE]]". It returns "" if the modifier is malformed.
func modified(modifier string, n int) string {
	first, rest, _ := strings.Cut(modifier, ",")
	second, base, _ := strings.Cut(rest, ",")
	offset, err1 := strconv.ParseInt(first, 10, 32)
	width, err2 := strconv.ParseUint(cmp.Or(second, "0"), 10, 7)
	if n += int(offset); cmp.Or(err1, err2) != nil || n < 0 {
		return ""
	}
	switch base {
	case "", "d", "o", "x", "X":
		return fmt.Sprintf("%0*"+cmp.Or(base, "d"), int(width), n)
	case "n", "N": // nibbles in reverse order; the width counts their dots
		digits := strings.Split(fmt.Sprintf("%0*"+map[string]string{"n": "x", "N": "X"}[base], int(width+1)/2, n), "")
		slices.Reverse(digits)
		text := strings.Join(digits, ".")
		return text + strings.Repeat(".", max(int(width)-len(text), 0))
	}
	return ""
}
