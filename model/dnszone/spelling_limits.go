package dnszone

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"
)

// This file applies BIND's limits to the text of a record, where the DNS library has none or a wrong one.

const (
	// maxString is the maximum length of a character string in bytes (RFC 1035, section 3.3).
	maxString = 255
	// maxValue is the length of the longest CAA value or URI target that the library can pack. A backslash counts twice.
	maxValue = 1025
)

// checkFields refuses text that the library has parsed only by joining, dropping or changing fields.
func (t Type) checkFields(text string) error {
	var least, most int
	switch uint16(t) {
	case dns.TypeLOC:
		return checkLocation(wordsOf(text))
	case dns.TypeHINFO:
		least, most = 2, 2
	case dns.TypeISDN:
		least, most = 1, 2
	case dns.TypeUINFO:
		least, most = 1, 1
	default:
		return nil
	}
	switch words := wordsOf(text); {
	case isGeneric(words):
	case len(words) < least:
		return errors.New(`a field is missing; write "" for an empty one`)
	case len(words) > most:
		return errors.New("it has too many fields; put a field with spaces into quotes")
	case slices.ContainsFunc(words, func(word string) bool { return len(bytesOf(word)) > maxString }):
		return fmt.Errorf("a field can have %d bytes at most", maxString)
	}
	return nil
}

// isGeneric reports whether data has the form `\# LENGTH HEX` (RFC 3597).
func isGeneric(words []string) bool { return len(words) > 0 && words[0] == `\#` }

// checkLocation checks the numbers of a LOC record (RFC 1876, section 3).
func checkLocation(words []string) error {
	const lowest, highest, sizes = -100000, 42849672.95, 3
	at := 1 + slices.IndexFunc(words, func(word string) bool { return len(word) == 1 && only(word, "EWew") })
	if isGeneric(words) || at == 0 || at == len(words) {
		return nil
	}
	altitude := strings.TrimRight(words[at], "mM")
	metres, err := strconv.ParseFloat(altitude, 64)
	switch {
	case slices.ContainsFunc(words[:at], func(word string) bool { return len(word) > 1 && !isDecimal(word, 3) }):
		return errors.New("the seconds must be a number with up to three decimals")
	case err != nil, !isDecimal(strings.TrimLeft(altitude, "+-"), 2), metres < lowest, metres > highest:
		return fmt.Errorf("the altitude must be from %dm to %.2fm, with up to two decimals", lowest, highest)
	case len(words) > at+1+sizes:
		return errors.New("it has too many fields")
	}
	return nil
}

func isDecimal(word string, places int) bool {
	whole, fraction, _ := strings.Cut(word, ".")
	return only(whole+fraction, digits) && len(fraction) <= places
}

// cutValue empties the last field of a CAA or URI record, and returns its bytes. That field has no length byte, but the library's parser
// limits it to maxString.
func (t Type) cutValue(text string) (rest string, value []byte, err error) {
	if uint16(t) != dns.TypeCAA && uint16(t) != dns.TypeURI {
		return text, nil, nil
	}
	words := wordsOf(text)
	if len(words) != 3 || isGeneric(words) || len(words[2]) <= maxString {
		return text, nil, nil
	}
	value = bytesOf(words[2])
	if len(value)+bytes.Count(value, []byte(`\`)) > maxValue {
		return "", nil, fmt.Errorf("the servers cannot store a value of more than %d bytes", maxValue)
	}
	return words[0] + " " + words[1] + ` ""`, value, nil
}

// bytesOf returns the content of a field without its quotes and escapes. The field must have passed checkEscapes.
func bytesOf(word string) (b []byte) {
	for i := 0; i < len(word); i++ {
		switch {
		case word[i] == '"':
		case word[i] != '\\', i+1 == len(word):
			b = append(b, word[i])
		case i+3 < len(word) && only(word[i+1:i+4], digits):
			n, _ := strconv.Atoi(word[i+1 : i+4])
			b = append(b, byte(n))
			i += 3
		default:
			i++
			b = append(b, word[i])
		}
	}
	return b
}
