package fields

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/agext/levenshtein"
)

// maxName is the length beyond which a name is not compared with others, and is cut in messages.
const maxName = 64

// fold returns the letters and digits of a name in lower case.
func fold(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, name[:min(len(name), maxName)])
}

// MeansDryRun reports whether the name of a field or parameter is a spelling of "dry run".
func MeansDryRun(name string) bool {
	name = fold(name)
	return name == "dry" || strings.Contains(name, "dryrun") || (len(name) > 0 && name[0] == 'd' && isSlip(name, "dryrun"))
}

// isSlip reports whether two folded names differ by one letter or by the order of their letters. Long names may differ by two. It is
// stricter than hclconf.Nearest, because it refuses requests: "Version" is not a slip for "Session".
func isSlip(a, b string) bool {
	edits := 1
	if max(len(a), len(b)) >= 8 {
		edits = 2
	}
	if len(a) > len(b)+edits || len(b) > len(a)+edits {
		return false
	}
	letters := func(s string) []byte { return slices.Sorted(slices.Values([]byte(s))) }
	distance := levenshtein.Distance(a, b, nil)
	return (distance <= edits && len(b) > 2) || distance == 0 || ((distance == 2 || edits == 2) && slices.Equal(letters(a), letters(b)))
}

// matching returns the name of the first obeyed field whose folded name matches, or "".
func (p *Place) matching(match func(folded string) bool) string {
	for _, f := range p.fields {
		if f.obeyed() && match(f.folded) {
			return f.name
		}
	}
	return ""
}

// close returns the known name for which key may be a slip, or "".
func (p *Place) close(key string) string {
	key = fold(key)
	if name := p.matching(func(known string) bool { return known == key }); name != "" {
		return name
	}
	return p.matching(func(known string) bool { return isSlip(key, known) })
}

// meant returns the known name that the sender of key has probably meant, or "". Besides a slip, key may be the end of that name,
// as TTL is of ExpirationTTL, or repeat the name of the object, as ServiceTags does in Service.
func (p *Place) meant(key string) string {
	if name := p.close(key); name != "" {
		return name
	}
	key = fold(key)
	object := fold(p.Path[strings.LastIndexByte(p.Path, '.')+1:])
	return p.matching(func(known string) bool { return (len(key) > 2 && strings.HasSuffix(known, key)) || key == object+known })
}

// elsewhere returns the path of a field at any level of p that has the name key, or one close to it.
func (p *Place) elsewhere(key string) string {
	for _, other := range p.Places() {
		if name := other.close(key); name != "" {
			return join(other.Path, name)
		}
	}
	return ""
}

// hint tells the sender of an unknown key at p what to send. top is the place of the whole body.
func (p *Place) hint(top *Place, key string) string {
	if name := p.meant(key); name != "" {
		return fmt.Sprintf("the nearest known field is %q", name)
	}
	const stem = 6 // ServiceName begins like ServiceID
	if folded := fold(key); len(folded) > stem {
		if name := p.matching(func(known string) bool { return len(known) > stem+1 && known[:stem] == folded[:stem] }); name != "" {
			return fmt.Sprintf("the nearest known field is %q", name)
		}
	}
	var known []string
	for _, f := range p.fields {
		if f.obeyed() {
			known = append(known, f.name)
		}
	}
	if len(known) == 0 {
		return "no field is read there"
	}
	text := "the known fields are " + strings.Join(known, ", ")
	if path := top.elsewhere(key); path != "" {
		return fmt.Sprintf("another level has %q, and here %s", path, text)
	}
	return text
}
