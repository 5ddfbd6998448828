package hclconf

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

const (
	// MaxInput is the maximum input size in bytes, enough for 180,000 services in JSON. It keeps
	// a file passed by mistake, such as a disk image, from exhausting memory.
	MaxInput = 64 << 20
	// maxHCL is the lower size limit that applies to HCL, whose tokens take a hundred times as
	// much memory as the source.
	maxHCL = 16 << 20
	// maxDepth limits the nesting of objects and lists, since the parsers recurse. Real
	// configurations need fewer than ten levels.
	maxDepth = 64
)

// Parse parses src as HCL or, if it begins with "{", as JSON, which HCL has always allowed.
// The result is an Object. A non-nil error has type Errors.
func Parse(name string, src []byte) (*Node, error) { return Options{}.Parse(name, src) }

// Parse is like the package-level Parse but applies the options in o.
func (o Options) Parse(name string, src []byte) (*Node, error) {
	errs := &collector{}
	src, ok := checkText(name, src, errs)
	if !ok {
		return nil, errs.err()
	}
	if trimmed := bytes.TrimLeft(src, " \t\r\n"); len(trimmed) > 0 && trimmed[0] == '{' {
		return o.ParseJSON(name, src)
	}
	if len(src) > maxHCL {
		errs.add(hcl.Range{Filename: name},
			"the file is larger than %d MiB; divide it, or write JSON, which may have %d MiB", maxHCL>>20, MaxInput>>20)
		return nil, errs.err()
	}
	// Mask "${" and "%{". They have no meaning here, but the lexer tracks their nesting, and an unbalanced brace would make it run past the
	// end of the string. Masking in turn breaks strings with quotes inside "${...}". So if parsing fails, retry with "${" unmasked.
	node, err := o.parseTokens(name, src, blot(src, '$', '%'))
	if err != nil && bytes.Contains(src, []byte("${")) {
		if nested, err2 := o.parseTokens(name, src, blot(src, '%')); err2 == nil {
			return nested, nil
		}
	}
	return node, err
}

// blot returns a copy of src in which each "{" after one of the given bytes is
// replaced, so that the lexer reads plain text of the same length.
func blot(src []byte, before ...byte) []byte {
	out := slices.Clone(src)
	for i := 1; i < len(out); i++ {
		if out[i] == '{' && slices.Contains(before, out[i-1]) {
			out[i] = '_'
		}
	}
	return out
}

// parser builds a tree from the tokens of one input. Because blot may have altered the tokens'
// bytes, text is always taken from src.
type parser struct {
	src   []byte
	toks  hclsyntax.Tokens
	pos   int
	open  int  // brackets that are still open
	ended bool // an unexpected EOF has already been reported
	depth int
	// secret is set inside a field whose key can hold a secret.
	secret bool
	errs   *collector
}

func (o Options) parseTokens(name string, src, masked []byte) (*Node, error) {
	p := &parser{src: src, errs: &collector{warn: o.Warn}}
	toks, diags := hclsyntax.LexConfig(masked, name, hcl.InitialPos)
	p.toks = toks
	bad := map[int]bool{} // lines the lexer complained about: one message is enough
	last := math.MaxInt   // the last line that is read
	if i := slices.IndexFunc(toks, func(t hclsyntax.Token) bool { return t.Type == hclsyntax.TokenQuotedNewline }); i >= 0 {
		// From here on the lexer takes strings for syntax and syntax for strings, so further errors would be false.
		last = toks[i].Range.Start.Line
		p.toks, p.ended = append(toks[:i:i], hclsyntax.Token{Type: hclsyntax.TokenEOF, Range: toks[i].Range}), true
	}
	for _, d := range diags {
		if d.Subject != nil && !bad[d.Subject.Start.Line] && d.Subject.Start.Line <= last {
			bad[d.Subject.Start.Line] = true
			p.errs.add(*d.Subject, "%s", lexerError(d, src))
		}
	}
	root := newObject(hcl.Range{Filename: name, Start: hcl.InitialPos, End: hcl.InitialPos}, p.errs)
	root.fromHCL = true
	for {
		p.body(root)
		t := p.peek()
		if t.Type == hclsyntax.TokenEOF {
			break
		}
		p.errs.add(t.Range, "unexpected %q: no block is open", "}")
		p.next()
	}
	if len(bad) > 0 {
		p.errs.errs = slices.DeleteFunc(p.errs.errs, func(e *Error) bool {
			if bad[e.Range.Start.Line] {
				// Keep the line's first error, which is the lexer's.
				bad[e.Range.Start.Line] = false
				return false
			}
			_, known := bad[e.Range.Start.Line]
			return known
		})
	}
	if err := p.errs.err(); err != nil {
		return nil, err
	}
	return root.node, nil
}

// lexerError returns the message for a diagnostic that has a subject.
func lexerError(d *hcl.Diagnostic, src []byte) string {
	detail := d.Detail
	switch d.Summary {
	case "Invalid multi-line string":
		return `the line ends inside a string: add the missing quote, or write \n for a line break`
	case "Invalid character":
		detail = cmp.Or(foreignCharacter(src[min(d.Subject.Start.Byte, len(src)):]), detail)
	}
	return strings.ToLower(d.Summary) + ": " + detail
}

// raw returns the token at pos, which may be a newline or comment.
func (p *parser) raw() hclsyntax.Token {
	if p.pos >= len(p.toks) {
		return hclsyntax.Token{Type: hclsyntax.TokenEOF}
	}
	return p.toks[p.pos]
}

// peek skips newlines and comments and returns the next token without consuming it.
func (p *parser) peek() hclsyntax.Token {
	for {
		t := p.raw()
		if t.Type != hclsyntax.TokenNewline && t.Type != hclsyntax.TokenComment {
			return t
		}
		p.pos++
	}
}

// next consumes and returns the next token after newlines and comments. It never passes
// the end of the text.
func (p *parser) next() hclsyntax.Token {
	t := p.peek()
	switch t.Type {
	case hclsyntax.TokenEOF:
		return t
	case hclsyntax.TokenOBrace, hclsyntax.TokenOBrack:
		p.open++
	case hclsyntax.TokenCBrace, hclsyntax.TokenCBrack:
		p.open--
	}
	p.pos++
	return t
}

// lineEnds reports whether the next token is on another line.
func (p *parser) lineEnds() bool {
	t := p.raw()
	return t.Type == hclsyntax.TokenNewline || t.Type == hclsyntax.TokenEOF ||
		(t.Type == hclsyntax.TokenComment && bytes.HasSuffix(t.Bytes, []byte("\n")))
}

// body reads fields up to "}" or the end, consuming neither.
func (p *parser) body(into *object) {
	for {
		t := p.peek()
		if t.Type == hclsyntax.TokenEOF || t.Type == hclsyntax.TokenCBrace {
			return
		}
		open := p.open
		if !p.field(into) {
			p.recover(open)
			continue
		}
		if p.peek().Type == hclsyntax.TokenComma {
			p.next()
		}
	}
}

// recover skips to where the next field may begin: the next line ending outside any brackets
// that the bad field opened, or the "}" of the enclosing block.
func (p *parser) recover(open int) {
	for {
		t := p.raw()
		switch {
		case t.Type == hclsyntax.TokenEOF,
			t.Type == hclsyntax.TokenCBrace && p.open <= open,
			p.open <= open && p.lineEnds():
			return
		case t.Type == hclsyntax.TokenNewline || t.Type == hclsyntax.TokenComment:
			p.pos++
		default:
			p.next()
		}
	}
}

// field reads "key = value", "key { ... }" or "key "label" { ... }".
func (p *parser) field(into *object) bool {
	var keys []Field
	inSecret := p.secret
	defer func() { p.secret = inSecret }()
	for {
		t := p.peek()
		switch t.Type {
		case hclsyntax.TokenIdent, hclsyntax.TokenOQuote:
			key, ok := p.key()
			if !ok {
				return false
			}
			keys = append(keys, key)
			p.secret = p.secret || holdsSecret(key.Key)
			if ended := p.lineEnds(); ended {
				if n := p.peek().Type; n != hclsyntax.TokenOBrace && n != hclsyntax.TokenEqual {
					p.noValue(keys[0], inSecret)
					return false
				}
			}
			continue
		case hclsyntax.TokenEqual, hclsyntax.TokenColon:
			if len(keys) != 1 {
				p.unexpectedKey(t, keys, inSecret)
				return false
			}
			p.next()
			v, ok := p.value()
			if ok {
				keys[0].Value = v
				into.add(keys[0])
			}
			return ok
		case hclsyntax.TokenOBrace:
			if len(keys) == 0 {
				p.errs.add(t.Range, "a block needs a name before %q", "{")
				return false
			}
			v, ok := p.object()
			if ok {
				into.add(label(keys, v))
			}
			return ok
		}
		p.unexpectedKey(t, keys, inSecret)
		return false
	}
}

// label rewrites the labeled block `a "b" "c" { }` as `a = { b = { c = { } } }`.
func label(keys []Field, v *Node) Field {
	for i := len(keys) - 1; i > 0; i-- {
		keys[i].Value = v
		v = &Node{Kind: Object, Fields: []Field{keys[i]}, Range: keys[i].KeyRange}
	}
	keys[0].Value = v
	return keys[0]
}

// noValue reports a key without a value. inSecret says that an enclosing key can hold a secret.
func (p *parser) noValue(k Field, inSecret bool) {
	if inSecret || !quotableKey(k.Key) {
		p.errs.add(k.KeyRange, "this key has no value: write KEY = ... or KEY { ... }")
		return
	}
	p.errs.add(k.KeyRange, "%q has no value: write %s = ... or %s { ... }", k.Key, k.Key, k.Key)
}

// unexpectedKey reports the token t, which cannot follow keys.
func (p *parser) unexpectedKey(t hclsyntax.Token, keys []Field, inSecret bool) {
	assigns := t.Type == hclsyntax.TokenEqual || t.Type == hclsyntax.TokenColon
	switch {
	case len(keys) > 0 && !assigns:
		last := keys[len(keys)-1].Key
		if inSecret || (p.secret && len(keys) > 1) || !quotableKey(last) {
			p.noValue(keys[0], inSecret) // the last key is probably a value without its "="
			return
		}
		p.errs.add(t.Range, "unexpected %s after %q: expected \"=\" or \"{\"", p.show(t), last)
	case len(keys) > 1:
		p.noValue(keys[0], inSecret)
	default:
		p.errs.add(t.Range, "unexpected %s where a key should stand", p.show(t))
	}
}

// show describes t for an error message.
func (p *parser) show(t hclsyntax.Token) string {
	text := p.text(t.Range.Start.Byte, t.Range.End.Byte)
	switch t.Type {
	case hclsyntax.TokenEOF:
		return "end of file"
	case hclsyntax.TokenNewline:
		return "end of line"
	case hclsyntax.TokenIdent, hclsyntax.TokenNumberLit, hclsyntax.TokenQuotedLit, hclsyntax.TokenStringLit:
		if !p.mayQuote(text) {
			return "text"
		}
	}
	return fmt.Sprintf("%.20q", text)
}

func (p *parser) text(from, to int) string {
	if from < 0 || to > len(p.src) || from > to {
		return ""
	}
	return string(p.src[from:to])
}

// key reads a bare or quoted key. Bare keys may have dots, as in HCL 1.
func (p *parser) key() (Field, bool) {
	t := p.peek()
	if t.Type == hclsyntax.TokenOQuote {
		s, rng, ok := p.quoted()
		return Field{Key: s, KeyRange: rng}, ok
	}
	p.next()
	rng := t.Range
	for p.raw().Type == hclsyntax.TokenDot && p.pos+1 < len(p.toks) {
		dot, after := p.raw(), p.toks[p.pos+1]
		if dot.Range.Start.Byte != rng.End.Byte || after.Range.Start.Byte != dot.Range.End.Byte ||
			(after.Type != hclsyntax.TokenIdent && after.Type != hclsyntax.TokenNumberLit) {
			break
		}
		p.pos += 2
		rng.End = after.Range.End
	}
	return Field{Key: p.text(rng.Start.Byte, rng.End.Byte), KeyRange: rng}, true
}

// value parses a string, heredoc, number, bool, null, list or object.
func (p *parser) value() (*Node, bool) {
	t := p.peek()
	switch t.Type {
	case hclsyntax.TokenOQuote:
		s, rng, ok := p.quoted()
		return &Node{Kind: String, Text: s, Range: rng}, ok
	case hclsyntax.TokenOHeredoc:
		return p.heredoc()
	case hclsyntax.TokenOBrace:
		return p.object()
	case hclsyntax.TokenOBrack:
		return p.list()
	case hclsyntax.TokenMinus, hclsyntax.TokenNumberLit:
		return p.number()
	case hclsyntax.TokenIdent:
		switch word := string(t.Bytes); word {
		case "true", "false":
			p.next()
			return &Node{Kind: Bool, Bool: word == "true", Range: t.Range}, true
		case "null":
			p.next()
			return &Node{Kind: Null, Range: t.Range}, true
		default:
			p.errs.add(t.Range, "%s is not a value: text needs double quotes, and a boolean is true or false", p.describe(word))
			return nil, false
		}
	}
	p.errs.add(t.Range, "unexpected %s where a value should stand", p.show(t))
	return nil, false
}

// enter increments the nesting depth. Beyond maxDepth it aborts the parse and returns false.
func (p *parser) enter(rng hcl.Range) bool {
	p.depth++
	if p.depth > maxDepth {
		p.errs.add(rng, "blocks, objects and lists are nested more than %d levels deep", maxDepth)
		p.pos, p.ended = len(p.toks), true
		return false
	}
	return true
}

// unclosed records an error for an unclosed bracket. Only the innermost one is reported.
func (p *parser) unclosed(start hclsyntax.Token) {
	if !p.ended {
		p.errs.add(start.Range, "this %q is never closed", start.Bytes)
	}
	p.ended = true
}

func (p *parser) object() (*Node, bool) {
	start := p.next()
	if !p.enter(start.Range) {
		return nil, false
	}
	defer func() { p.depth-- }()
	o := newObject(start.Range, p.errs)
	o.fromHCL, o.secret = true, p.secret
	p.body(o)
	end := p.next()
	if end.Type != hclsyntax.TokenCBrace {
		p.unclosed(start)
		return nil, false
	}
	o.node.Range.End = end.Range.End
	return o.node, true
}

func (p *parser) list() (*Node, bool) {
	start := p.next()
	if !p.enter(start.Range) {
		return nil, false
	}
	defer func() { p.depth-- }()
	n := &Node{Kind: List, Range: start.Range}
	for {
		t := p.peek()
		if t.Type == hclsyntax.TokenCBrack {
			break
		}
		if t.Type == hclsyntax.TokenEOF {
			p.unclosed(start)
			return nil, false
		}
		item, ok := p.value()
		if !ok {
			return nil, false
		}
		n.Items = append(n.Items, item)
		switch t = p.peek(); t.Type {
		case hclsyntax.TokenComma:
			p.next()
		case hclsyntax.TokenCBrack, hclsyntax.TokenEOF:
		default:
			p.errs.add(t.Range, "unexpected %s in a list: expected \",\" or \"]\"", p.show(t))
			return nil, false
		}
	}
	n.Range.End = p.next().Range.End
	return n, true
}
