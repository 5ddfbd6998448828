package dnszone

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"
)

// This file makes the DNS library read the text of a record as BIND does.

// checkEscapes refuses a numeric escape that is not three digits from \000 to \255. The DNS library would silently read a wrong
// byte.
func checkEscapes(text string) error {
	for rest := text; ; rest = rest[1:] {
		if _, rest, _ = strings.Cut(rest, `\`); rest == "" {
			return nil
		}
		if _, err := strconv.ParseUint(rest[:min(len(rest), 3)], 10, 8); only(rest[:1], digits) && (err != nil || len(rest) < 3) {
			return errors.New(`an escape needs three decimal digits up to \255, and a backslash itself is written as \\`)
		}
	}
}

// respell rewrites the text of a record's data into a form that the DNS library accepts. It leaves error reporting to the library.
func (t Type) respell(text string) string {
	var change func(words []string) []string
	switch uint16(t) {
	case dns.TypeLOC:
		change = respellLocation
	case dns.TypeNAPTR:
		change = quoteNAPTR
	case dns.TypeCERT:
		change = respellCertificate
	case dns.TypeISDN:
		change = addSubaddress
	case dns.TypeX25, dns.TypeGPOS:
		change = unquote
	case dns.TypeDS, dns.TypeCDS, dns.TypeDLV, dns.TypeTA:
		change = func(words []string) []string { return numberHash(numberAlgorithm(words, 1)) }
	case dns.TypeDNSKEY, dns.TypeCDNSKEY, dns.TypeKEY, dns.TypeRKEY:
		change = func(words []string) []string { return numberAlgorithm(words, 2) }
	default:
		return text
	}
	words := wordsOf(text)
	if len(words) == 0 || isGeneric(words) {
		return text
	}
	return strings.Join(change(words), " ")
}

// wordsOf divides data into its fields, and keeps quotes and escapes. It returns nil if the data has a comment, or an unmatched quote or
// parenthesis.
func wordsOf(text string) (words []string) {
	start, depth, quoted := 0, 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"' && quoted:
			words, start, quoted = append(words, text[start:i+1]), i+1, false
		case c == '"':
			words, start, quoted = append(words, text[start:i]), i, true
		case quoted:
		case c == ';', c == ')' && depth == 0:
			return nil
		case c == '(':
			words, start, depth = append(words, text[start:i]), i+1, depth+1
		case c == ')':
			words, start, depth = append(words, text[start:i]), i+1, depth-1
		case c == ' ', c == '\t':
			words, start = append(words, text[start:i]), i+1
		}
	}
	if quoted || depth > 0 {
		return nil
	}
	return slices.DeleteFunc(append(words, text[start:]), func(word string) bool { return word == "" })
}

// respellLocation adds the optional seconds to a LOC angle that has only degrees and minutes (RFC 1876, section 3).
func respellLocation(words []string) (out []string) {
	numbers := 0 // counts the numbers of the current angle
	for _, word := range words {
		if numbers++; len(word) == 1 && strings.Contains("NSEWnsew", word) {
			switch numbers - 1 {
			case 2:
				out = append(out, "0")
			case 3:
				out[len(out)-1] = exactSeconds(out[len(out)-1])
			}
			numbers = 0
		}
		out = append(out, word)
	}
	return out
}

// exactSeconds adds 0.0005 to the seconds of a LOC angle, because the DNS library rounds 1.001 down to 1.000.
func exactSeconds(word string) string {
	_, fraction, ok := strings.Cut(word, ".")
	if !ok || len(fraction) > 3 || word == "." || !only(word, digits+".") {
		return word
	}
	return word + "0005"[len(fraction):]
}

// quoteNAPTR puts the flags, the service and the regular expression into quotes.
func quoteNAPTR(words []string) []string {
	for i := 2; i < min(len(words), 5); i++ {
		if words[i][0] != '"' {
			words[i] = `"` + words[i] + `"`
		}
	}
	return words
}

// unquote removes the quotes around numbers.
func unquote(words []string) []string {
	for i, word := range words {
		if number := strings.Trim(word, `"`); number != "" && word == `"`+number+`"` && only(number, digits+"+-.") {
			words[i] = number
		}
	}
	return words
}

// addSubaddress gives an ISDN record an empty subaddress if it has none. The library would divide the address at a space.
func addSubaddress(words []string) []string {
	if len(words) == 1 {
		return append(words, `""`)
	}
	return words
}

// numberHash replaces the mnemonic of a DS record's digest type, such as SHA-256, by its number.
func numberHash(words []string) []string {
	if len(words) < 3 {
		return words
	}
	if n, ok := dns.StringToHash[strings.Replace(strings.ToUpper(words[2]), "SHA-", "SHA", 1)]; ok {
		words[2] = strconv.Itoa(int(n))
	}
	return words
}

// numberAlgorithm replaces the mnemonic of a DNSSEC algorithm in words[at] by its number.
func numberAlgorithm(words []string, at int) []string {
	if at >= len(words) {
		return words
	}
	name := strings.ToUpper(words[at])
	ofBIND := map[string]uint8{"NSEC3DSA": dns.DSANSEC3SHA1, "NSEC3RSASHA1": dns.RSASHA1NSEC3SHA1, "ECCGOST": dns.ECCGOST}
	if n := cmp.Or(dns.StringToAlgorithm[name], ofBIND[name]); n != 0 {
		words[at] = strconv.Itoa(int(n))
	}
	return words
}

// respellCertificate accepts the mnemonics of a CERT record in any case. The library misspells IPKIX (RFC 4398, section 2.1).
func respellCertificate(words []string) []string {
	words[0] = strings.ToUpper(words[0])
	if words[0] == "IPKIX" {
		words[0] = dns.CertTypeToString[dns.CertIPIX]
	}
	return numberAlgorithm(words, 2)
}

// certificateText prints a CERT record with numbers if BIND does not know one of the library's mnemonics.
func certificateText(rr *dns.CERT, usual string) string {
	if rr.Type != dns.CertIPIX && !strings.Contains(dns.AlgorithmToString[rr.Algorithm], "-") {
		return usual
	}
	return fmt.Sprintf("%d %d %d %s", rr.Type, rr.KeyTag, rr.Algorithm, rr.Certificate)
}
