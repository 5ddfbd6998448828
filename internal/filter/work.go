package filter

import (
	"fmt"
	"io"
	"reflect"
	"regexp"
	"strings"

	"consul.internal/internal/cpu"
	"consul.internal/internal/shape"
)

// Work is counted in visits. One visit is a comparison of short values, or an item of a quantifier.
const (
	// maxVisits limits the work for one value. Nested quantifiers multiply the lengths of their lists, so 16 of them would never end.
	maxVisits = 1 << 22
	// visitSize is what a visit counts as for a cpu.Turn.
	visitSize = 32

	// Each of these counts as one visit.
	itemsPerVisit = 4   // of a list that "in" searches
	bytesPerVisit = 256 // of a text that is compared or searched
	stepsPerVisit = 64  // of a regular expression; see shape.Program

	// longMatch is the number of visits from which a regular expression must be able to pause within one text.
	longMatch = 1 << 13
)

// evaluation is the state of the match of one value.
type evaluation struct {
	slots  []reflect.Value // the values of the scope's entries
	turn   *cpu.Turn       // optional
	visits int64
}

// visit counts work before it is done. It may pause, and fails if the work is too much or its request has ended.
func (e *evaluation) visit(n int64) error {
	if e.visits += n; e.visits > maxVisits {
		return fmt.Errorf("the filter needs more than %d comparisons for one entry: "+
			"nest fewer of any and all, or simplify its regular expressions", maxVisits)
	}
	return e.turn.Spend(int(n) * visitSize)
}

// visits returns the work of an operator other than opMatches for the value v.
func (t *test) visits(v reflect.Value) int64 {
	operand := int64(len(t.value) / bytesPerVisit)
	switch {
	case t.op == opIn && v.Kind() == reflect.String:
		return operand + int64(v.Len()/bytesPerVisit)
	case t.op == opIn && v.Kind() == reflect.Slice:
		return int64(v.Len()) * (1 + operand*itemsPerVisit) / itemsPerVisit
	}
	return operand
}

// pattern is a compiled regular expression.
type pattern struct {
	re           *regexp.Regexp
	instructions int64
}

func newPattern(expr string) (*pattern, error) {
	re, err := regexp.Compile(expr)
	if err != nil {
		return nil, err
	}
	instructions, _ := shape.Program(expr)
	return &pattern{re, int64(instructions)}, nil
}

func (p *pattern) matches(e *evaluation, text string) (bool, error) {
	if visits := p.instructions * int64(len(text)+1) / stepsPerVisit; visits < longMatch {
		if err := e.visit(visits); err != nil {
			return false, err
		}
		return p.re.MatchString(text), nil
	}
	r := &countedText{text: strings.NewReader(text), e: e, visits: 1 + p.instructions/stepsPerVisit}
	found := p.re.MatchReader(r)
	return found && r.err == nil, r.err
}

// countedText counts visits for each character that a regular expression reads. It ends early if that fails.
type countedText struct {
	text   io.RuneReader
	e      *evaluation
	visits int64
	err    error
}

func (c *countedText) ReadRune() (r rune, size int, err error) {
	if c.err = c.e.visit(c.visits); c.err != nil {
		return 0, 0, c.err
	}
	return c.text.ReadRune()
}
