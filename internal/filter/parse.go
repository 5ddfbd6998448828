package filter

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// maxDepth bounds the parser's recursion. Requests have a lower limit; see maxBrackets.
const maxDepth = 256

// parse returns the syntax tree of an expression. The grammar is:
//
//	or         = { and "or" } ( and | quantifier )
//	and        = not { "and" not }
//	not        = "not" not | "(" or ")" | comparison
//	quantifier = ( "any" | "all" ) selector "as" names "{" or "}"
//	comparison = selector operator [ value ] | value [ "not" ] "in" selector
//
// No word is reserved: in `not in Tags`, the first word is a value. The parser therefore tries alternatives in order, but only one
// alternative of a rule ever enters a bracket. So it reads each byte a fixed number of times, whatever the depth.
//
// The parser counts each node toward l, which may be nil.
func parse(text string, l *limits) (expression, error) {
	if !utf8.ValidString(text) {
		return nil, errors.New("the filter is not valid UTF-8")
	}
	p := &parser{scanner: scanner{text: text}, limits: l}
	p.space()
	e := p.or()
	if l != nil && l.exceeded != nil {
		return nil, l.exceeded
	}
	if e != nil {
		p.space()
		if p.pos == len(text) {
			return e, nil
		}
		p.expect("EOF")
	}
	return nil, p.failure()
}

// parser has a method for each rule. A rule that does not match returns nil, and its caller resets the position.
type parser struct {
	scanner
	depth  int
	limits *limits
}

func (p *parser) or() expression {
	c := new(chain)
	for end := p.pos; ; {
		start := p.pos
		e := p.and()
		isLast := e == nil
		if isLast {
			p.pos = start
			e = p.quantifier()
		}
		if e == nil {
			p.pos = end
			return c.simplified()
		}
		c.operands, end = append(c.operands, e), p.pos
		if isLast || !p.infix("or") {
			return c.simplified()
		}
		p.limits.operator()
	}
}

func (p *parser) and() expression {
	c := &chain{all: true}
	for end := p.pos; ; {
		e := p.not()
		if e == nil {
			p.pos = end
			return c.simplified()
		}
		c.operands, end = append(c.operands, e), p.pos
		if !p.infix("and") {
			return c.simplified()
		}
		p.limits.operator()
	}
}

func (c *chain) simplified() expression {
	switch len(c.operands) {
	case 0:
		return nil
	case 1:
		return c.operands[0]
	}
	return c
}

func (p *parser) not() expression {
	start := p.pos
	if p.literal("not") && p.space() {
		switch e := p.not().(type) {
		case nil:
		case *negation:
			p.limits.operator()
			return e.operand
		default:
			p.limits.operator()
			return &negation{e}
		}
	}
	p.pos = start
	if strings.HasPrefix(p.rest(), "(") {
		return p.bracketed("(", ")")
	}
	p.expect(`"("`)
	return p.comparison()
}

func (p *parser) bracketed(opening, closing string) expression {
	if !p.literal(opening) {
		return nil
	}
	if p.depth == maxDepth {
		p.fail(fmt.Sprintf("the filter is nested deeper than %d brackets", maxDepth))
		return nil
	}
	p.depth++
	p.limits.bracket(p.depth)
	p.space()
	e := p.or()
	p.depth--
	if e == nil {
		return nil
	}
	p.space()
	if !p.literal(closing) {
		return nil
	}
	return e
}

func (p *parser) quantifier() expression {
	q := &quantifier{all: p.literal("all")}
	if (!q.all && !p.literal("any")) || !p.space() {
		return nil
	}
	if q.path = p.selector(); q.path == nil || !p.infix("as") || !p.names(q) {
		return nil
	}
	p.space()
	if q.body = p.bracketed("{", "}"); q.body == nil {
		return nil
	}
	return q
}

// names reads the variables of a quantifier: "x", "k, v", "k, _" or "_, v".
func (p *parser) names(q *quantifier) bool {
	first := p.identifier()
	if first == "" && !p.literal("_") {
		return false
	}
	p.space()
	if !p.literal(",") {
		q.single = first
		return first != ""
	}
	p.space()
	q.key, q.item = first, p.identifier()
	return q.item != "" || (first != "" && p.literal("_"))
}

func (p *parser) comparison() expression {
	start := p.pos
	c := p.selectorFirst()
	if c == nil {
		p.pos = start
		c = p.valueFirst()
	}
	if c == nil {
		return nil
	}
	c.text = p.text[start:p.pos]
	p.limits.comparison(c)
	return c
}

func (p *parser) selectorFirst() *comparison {
	c := &comparison{path: p.selector()}
	if c.path == nil {
		return nil
	}
	switch {
	case p.sign("=="):
	case p.sign("!="):
		c.negated = true
	case p.infix("contains"):
		c.op = opIn
	case p.infix("not", "contains"):
		c.op, c.negated = opIn, true
	case p.infix("matches"):
		c.op = opMatches
	case p.infix("not", "matches"):
		c.op, c.negated = opMatches, true
	case p.words("is", "empty"):
		c.op = opEmpty
	case p.words("is", "not", "empty"):
		c.op, c.negated = opEmpty, true
	case p.words("is", "nil"):
		c.op = opNil
	case p.words("is", "not", "nil"):
		c.op, c.negated = opNil, true
	default:
		return nil
	}
	if !c.op.takesValue() {
		return c
	}
	var ok bool
	if c.value, ok = p.value(); !ok {
		return nil
	}
	return c
}

func (p *parser) valueFirst() *comparison {
	value, ok := p.value()
	if !ok {
		return nil
	}
	c := &comparison{op: opIn, value: value, negated: p.infix("not", "in")}
	if !c.negated && !p.infix("in") {
		return nil
	}
	if c.path = p.selector(); c.path == nil {
		return nil
	}
	return c
}

// value reads a string, a number, or bare text in the form of a selector, such as v1.2.
func (p *parser) value() (string, bool) {
	start := p.pos
	if path := p.dotted(); path != nil {
		return strings.Join(path, "."), true
	}
	p.pos = start
	if p.number() {
		return p.text[start:p.pos], true
	}
	p.pos = start
	return p.quoted()
}

func (p *parser) selector() []string {
	if strings.HasPrefix(p.rest(), `"`) {
		return p.pointer()
	}
	return p.dotted()
}

// dotted reads a selector such as Node.Meta["a-b"].
func (p *parser) dotted() []string {
	path := []string{p.identifier()}
	if path[0] == "" {
		return nil
	}
	for {
		end := p.pos
		part, ok := p.part()
		if !ok {
			p.pos = end
			return path
		}
		path = append(path, part)
	}
}

// part reads .name, .0 or ["name"].
func (p *parser) part() (name string, ok bool) {
	if p.literal(".") {
		if name = p.identifier(); name == "" {
			name = p.digits()
		}
		return name, name != ""
	}
	if !p.literal("[") {
		return "", false
	}
	p.space()
	if name, ok = p.quoted(); !ok {
		return "", false
	}
	p.space()
	return name, p.literal("]")
}
