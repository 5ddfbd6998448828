package hclconf

import (
	"slices"
	"strings"
)

// Errors reach logs and APIs that more people can read than the input, so they must not quote a secret. The parser has no schema,
// and a key may be misspelled. Two rules therefore decide what an error may quote: the names of the enclosing keys, and the length
// of the text.

// maxQuoted is the length of the longest value that an error quotes. Generated tokens and keys are longer.
const maxQuoted = 15

// holdsSecret reports whether a key, or one of the keys in a path, is named like a key that can hold a secret.
func holdsSecret(key string) bool {
	key = plain(key)
	return slices.ContainsFunc([]string{
		"token", "secret", "password", "credential", "auth", "jwt", "encrypt", "privatekey", "accesskey", "apikey", "caconfig",
		"header", "body", "args", "command", "handler", "join", "transfer",
	}, func(word string) bool { return strings.Contains(key, word) })
}

// quotableKey reports whether an error may quote text that stands where a key should. After a mistake, that text can be a value.
// Long keys consist of words, unlike generated secrets.
func quotableKey(text string) bool {
	words := strings.Trim(strings.ToLower(text), "abcdefghijklmnopqrstuvwxyz_.-")
	return len(text) <= maxQuoted || len(words) <= 1
}

// mayQuote reports whether an error may quote a value at the parser's position.
func (p *parser) mayQuote(text string) bool { return !p.secret && len(text) <= maxQuoted }

// describe returns text if an error may quote it, and otherwise a phrase that stands for it.
func (p *parser) describe(text string) string {
	if p.mayQuote(text) {
		return text
	}
	return "this text"
}
