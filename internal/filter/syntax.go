package filter

// expression is a node of the syntax tree: a *negation, *chain, *comparison or *quantifier.
type expression interface {
	compile(c *compiler, s scope) (predicate, error)
	terms() []Term
}

type negation struct{ operand expression }

// chain joins operands with "and" if all is set, and with "or" otherwise.
type chain struct {
	all      bool
	operands []expression
}

// comparison applies an operator to the selected value.
type comparison struct {
	path    []string
	op      operator
	negated bool
	value   string // unused for opEmpty and opNil
	text    string // as written, for errors
}

// quantifier is "any" or "all" over a list or a map.
type quantifier struct {
	all  bool
	path []string
	// The names of the variables, each "" if it is not bound. A single name binds the items of a list or the keys of a map.
	single, key, item string
	body              expression
}

type operator int

const (
	opEqual operator = iota
	opIn             // also "contains"
	opMatches
	opEmpty
	opNil
)

func (o operator) takesValue() bool { return o != opEmpty && o != opNil }
