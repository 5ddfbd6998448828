package filter

import "github.com/hashicorp/go-bexpr/grammar"

// Term is one use of a selector in an expression.
type Term struct {
	Path     []string
	Value    *string // nil for "is empty", "all" and "any"
	Contains bool    // the operator is "in" or "not in"
}

// Terms returns the terms of an expression that New has accepted.
func Terms(expr string) []Term {
	tree, _ := parse(expr) // fails only for "", which has no terms
	return termsOf(tree)
}

func termsOf(e grammar.Expression) []Term {
	switch e := e.(type) {
	case *grammar.UnaryExpression:
		return termsOf(e.Operand)
	case *grammar.BinaryExpression:
		return append(termsOf(e.Left), termsOf(e.Right)...)
	case *grammar.CollectionExpression:
		return append(termsOf(e.Inner), Term{Path: e.Selector.Path})
	case *grammar.MatchExpression:
		t := Term{Path: e.Selector.Path, Contains: e.Operator == grammar.MatchIn || e.Operator == grammar.MatchNotIn}
		if e.Value != nil {
			t.Value = &e.Value.Raw
		}
		return []Term{t}
	}
	return nil
}
