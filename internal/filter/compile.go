package filter

import (
	"fmt"
	"reflect"
	"strings"
)

// predicate is a compiled expression.
type predicate func(*evaluation) (bool, error)

// compiler turns a syntax tree into a predicate.
type compiler struct {
	redirect       Redirect // optional
	missingMatches bool

	traits
}

// traits is what the compiler has learned about an expression.
type traits struct {
	slots  int            // the size of the largest scope
	checks []func() error // see Filter.Check
}

func (n *negation) compile(c *compiler, s scope) (predicate, error) {
	operand, err := n.operand.compile(c, s)
	return func(e *evaluation) (bool, error) {
		ok, err := operand(e)
		return !ok, err
	}, err
}

func (ch *chain) compile(c *compiler, s scope) (_ predicate, err error) {
	operands := make([]predicate, len(ch.operands))
	for i, operand := range ch.operands {
		if operands[i], err = operand.compile(c, s); err != nil {
			return nil, err
		}
	}
	all := ch.all
	return func(e *evaluation) (bool, error) {
		for _, operand := range operands {
			if ok, err := operand(e); err != nil || ok != all {
				return ok, err
			}
		}
		return all, nil
	}, nil
}

func invalidSelector(path []string) error {
	return fmt.Errorf("Selector %q is not valid", strings.Join(path, "."))
}

func (cmp *comparison) compile(c *compiler, s scope) (predicate, error) {
	sel, ok := s.resolve(c.redirected(cmp.path, s))
	if !ok {
		return nil, invalidSelector(cmp.path)
	}
	t := newTest(cmp, sel.result)
	t.ifMissing = cmp.op.takesValue() == cmp.negated // a missing value is empty, and differs from every value
	if cmp.op == opMatches && c.missingMatches {
		t.ifMissing = true
	}
	c.checks = append(c.checks, t.check)
	return func(e *evaluation) (bool, error) { return t.anyOf(e, e.slots[sel.slot], sel.legs) }, nil
}

func (q *quantifier) compile(c *compiler, s scope) (predicate, error) {
	sel, ok := s.resolve(q.path)
	if !ok || len(sel.legs) > 1 || (sel.result.Kind() != reflect.Slice && sel.result.Kind() != reflect.Map) {
		return nil, invalidSelector(q.path)
	}
	key, item, keyType := q.key, q.item, reflect.TypeFor[int]()
	switch {
	case sel.result.Kind() == reflect.Map:
		key, keyType = key+q.single, sel.result.Key()
	case q.single != "":
		item = q.single
	}
	inner := s.with(key, keyType).with(item, sel.result.Elem())
	c.slots = max(c.slots, len(inner))
	body, err := q.body.compile(c, inner)
	if err != nil {
		return nil, err
	}
	if key == item {
		err := fmt.Errorf("%q names both the key and the value of %s: use two names", key, strings.Join(q.path, "."))
		c.checks = append(c.checks, func() error { return err })
		body = func(*evaluation) (bool, error) { return false, err }
	}
	return quantify(q.all, sel, len(s), body), nil
}

// quantify returns the predicate of a quantifier. It puts each key into the given slot, and its item into the next one.
func quantify(all bool, sel selection, slot int, body predicate) predicate {
	return func(e *evaluation) (bool, error) {
		v, found, err := follow(e.slots[sel.slot], sel.legs[0])
		if v = concrete(v); err != nil || !found || !v.IsValid() {
			return all, err
		}
		for key, item := range v.Seq2() {
			if err := e.visit(1); err != nil {
				return false, err
			}
			e.slots[slot], e.slots[slot+1] = key, item
			if ok, err := body(e); err != nil || ok != all {
				return ok, err
			}
		}
		return all, nil
	}
}
