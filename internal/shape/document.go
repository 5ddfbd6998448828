package shape

import (
	"bytes"
	"strings"

	"consul.internal/internal/fault"
)

const (
	// maxDepth limits the nesting of a document. Real ones have fewer than ten levels.
	maxDepth = 64
	// A document may have freeItems items, and one more for every bytesPerItem bytes, up to maxItems.
	freeItems, bytesPerItem, maxItems = 24576, 16, 65536
	// containerItems is how many items an object or list counts as, because it is decoded into a struct or map. A null in a list
	// counts the same, because it decodes to an empty object.
	containerItems = 3
	// maxTokens limits the words and punctuation marks of an HCL document.
	maxTokens = 32 << 10
	// maxRuleTokens replaces maxTokens for ACL rules. It allows for 13,000 rules.
	maxRuleTokens = 192 << 10
	// maxParameters limits the parameters of a URL or form.
	maxParameters = 2048
)

// JSON returns an error if the first value in text is nested too deeply or has too many items for
// its size. It leaves syntax errors to the decoder, and does not allocate for a text that passes.
func JSON(text []byte) error {
	items, depth, end := 0, 0, 0
	for quoted, inList := false, false; end < len(text); end++ {
		c := text[end]
		switch {
		case quoted && c == '\\':
			end++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == ',':
			items++
		case c == 'n' && inList:
			items += containerItems
		case c == '{', c == '[':
			items += containerItems
			depth++
			if depth > maxDepth {
				return fault.Newf(fault.Invalid, "the JSON is nested deeper than %d levels", maxDepth)
			}
		case c == '}', c == ']':
			depth--
			if depth <= 0 {
				return checkItems(items, end+1)
			}
		}
		if c > ' ' {
			inList = c == '[' || c == ',' // a comma in an object also matches, but is never followed by null
		}
	}
	return checkItems(items, len(text))
}

func checkItems(items, size int) error {
	if most := min(freeItems+size/bytesPerItem, maxItems); items > most {
		return fault.Newf(fault.Invalid,
			"the JSON has too many items: %d, and at most %d are allowed in %d bytes (an object or list counts as %d); "+
				"leave out empty items, or divide the request", items, most, size, containerItems)
	}
	return nil
}

// Document returns an error if a JSON or HCL document is too complex to decode. Text that begins with "{" is treated as JSON.
func Document(text []byte) error { return document(text, maxTokens) }

// Rules is like Document for the rules of an ACL policy, which may have more items.
func Rules(text string) error { return document([]byte(text), maxRuleTokens) }

func document(text []byte, most int) error {
	if bytes.HasPrefix(bytes.TrimLeft(text, "\ufeff \t\r\n"), []byte("{")) {
		return JSON(text)
	}
	// Strings and comments count too: they can contain templates, which the lexer splits.
	tokens, inWord := 0, false
	for _, c := range text {
		letter := ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z') || ('0' <= c && c <= '9') || c == '_'
		if c != ' ' && c != '\t' && !(letter && inWord) {
			tokens++
		}
		inWord = letter
	}
	if tokens > most {
		return fault.Newf(fault.Invalid,
			"the HCL has %d words and punctuation marks, and at most %d are allowed; divide it, or write JSON", tokens, most)
	}
	return nil
}

// Parameters returns an error if a query string or a form has too many parameters.
func Parameters(encoded string) error {
	if n := strings.Count(encoded, "&") + 1; n > maxParameters {
		return fault.Newf(fault.Invalid, "the request has %d parameters, and at most %d are allowed", n, maxParameters)
	}
	return nil
}
