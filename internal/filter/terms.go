package filter

import "slices"

// Term is one use of a selector in an expression.
type Term struct {
	Path     []string
	Value    *string // nil for "is empty", "all" and "any"
	Contains bool    // the operator is "in" or "contains", or the negation of either
}

// Terms returns the terms of an expression that New has accepted. It leaves out those about a variable of "any" or "all".
func Terms(expr string) []Term {
	tree, err := parse(expr, nil)
	if err != nil { // only for "", which has no terms
		return nil
	}
	return tree.terms()
}

func (n *negation) terms() []Term { return n.operand.terms() }

func (c *chain) terms() (all []Term) {
	for _, e := range c.operands {
		all = append(all, e.terms()...)
	}
	return all
}

func (q *quantifier) terms() []Term {
	isBound := func(t Term) bool { return slices.Contains([]string{q.single, q.key, q.item}, t.Path[0]) }
	return append(slices.DeleteFunc(q.body.terms(), isBound), Term{Path: q.path})
}

func (c *comparison) terms() []Term {
	t := Term{Path: c.path, Contains: c.op == opIn}
	if c.op.takesValue() {
		t.Value = &c.value
	}
	return []Term{t}
}
