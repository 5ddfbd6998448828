package filter

import (
	"consul.internal/internal/fault"
	"consul.internal/internal/shape"
)

// These limits apply to the expressions of requests. A stored expression must always load. docs/reference/api.md states them.
const (
	// maxBrackets limits the nesting of an expression.
	maxBrackets = 16
	// maxOperators limits "and", "or" and "not".
	maxOperators = 2048
	// maxBytes limits the length of all expressions of a request, without white space.
	maxBytes = 64 << 10
)

// CheckLimits returns an error of kind fault.Invalid if the expressions of one request are too complex together. It leaves all
// other errors to New.
func CheckLimits(exprs ...string) error {
	l, size := new(limits), 0
	for _, expr := range exprs {
		for _, c := range []byte(expr) {
			if !isSpace(c) {
				size++
			}
		}
		if size > maxBytes {
			return fault.Newf(fault.Invalid, "the filters are longer than %d KiB together; use fewer or shorter filters", maxBytes>>10)
		}
		if expr == "" || len(expr) > maxLength {
			continue
		}
		if _, _ = parse(expr, l); l.exceeded != nil {
			return l.exceeded
		}
	}
	return nil
}

// limits counts the nodes that the parser builds. A nil *limits allows everything.
type limits struct {
	operators int
	patterns  shape.Regexps
	exceeded  error // the first limit that was exceeded
}

func (l *limits) counts() bool { return l != nil && l.exceeded == nil }

func (l *limits) bracket(depth int) {
	if l.counts() && depth > maxBrackets {
		l.exceeded = fault.Newf(fault.Invalid, "the filter is nested deeper than %d brackets", maxBrackets)
	}
}

func (l *limits) operator() {
	if !l.counts() {
		return
	}
	if l.operators++; l.operators > maxOperators {
		l.exceeded = fault.Newf(fault.Invalid, "the filter has more than %d of the operators and, or and not; shorten it", maxOperators)
	}
}

func (l *limits) comparison(c *comparison) {
	if l.counts() && c.op == opMatches {
		l.exceeded = l.patterns.Add(c.value)
	}
}
