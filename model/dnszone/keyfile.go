package dnszone

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// ParseKeyFile returns the name, the algorithm and the secret of a TSIG key. text is a key file of BIND, Knot or NSD, or a line
// "[ALGORITHM:]NAME:SECRET". A non-empty name selects one of several keys, and also allows text to be a bare secret. Errors never
// quote text.
func ParseKeyFile(text, name string) (*TSIGKey, error) {
	keys := keysIn(text)
	if words := strings.Fields(text); name != "" && len(keys) == 0 && len(words) == 1 {
		return &TSIGKey{Name: name, Secret: words[0]}, nil
	}
	if wanted, _ := ParseName(name); name != "" && len(keys) > 0 { // "" on error
		if keys = slices.DeleteFunc(keys, func(k *TSIGKey) bool { return k.Name != wanted }); len(keys) == 0 {
			return nil, fmt.Errorf("it has no key %.100q; a key must have the same name here and at the other server", name)
		}
	}
	switch {
	case len(keys) == 0:
		return nil, errors.New(`it has no TSIG key with a name and a secret: give a file as "tsig-keygen" or "keymgr -t" writes it`)
	case len(keys) > 1:
		return nil, fmt.Errorf("it has %d keys: use a file with exactly one key", len(keys))
	}
	return keys[0], nil
}

// keysIn returns the keys that have a name and a secret. The formats differ only in their punctuation.
func keysIn(text string) (keys []*TSIGKey) {
	// A secret may begin with "//", so "//" starts a comment only at the start of a line or before a space.
	tokens := regexp.MustCompile(`(?sm)/\*.*?\*/|#[^\r\n]*|^\s*//[^\r\n]*|//\s[^\r\n]*|"([^"]*)"|'([^']*)'|([^\s{};:"']+)`)
	var words []string
	for _, m := range tokens.FindAllStringSubmatch(text, -1) {
		if word := m[1] + m[2] + m[3]; word != "" {
			words = append(words, strings.Join(strings.Fields(word), ""))
		}
	}
	if n := len(words); (n == 2 || n == 3) && strings.Contains(text, words[n-2]+":"+words[n-1]) {
		words = append([]string{"id", words[n-2], "secret", words[n-1], "algorithm"}, words[:n-2]...)
	}
	k := new(TSIGKey)
	for i := 0; i+1 < len(words); i++ {
		switch word, value := strings.ToLower(words[i]), words[i+1]; {
		case word == "id", word == "name", word == "key" && !slices.Contains([]string{"-", "name"}, value):
			k = new(TSIGKey)
			k.Name, _ = ParseName(value) // "" on error
			keys = append(keys, k)
		case word == "algorithm":
			k.Algorithm = value
		case word == "secret":
			k.Secret = value
		default:
			continue
		}
		i++
	}
	return slices.DeleteFunc(keys, func(k *TSIGKey) bool { return k.Name == "" || k.Secret == "" })
}
