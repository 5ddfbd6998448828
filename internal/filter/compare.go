package filter

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"sync"
)

// test is a compiled comparison.
type test struct {
	*comparison
	ifMissing bool
	pattern   func() (*pattern, error) // for opMatches
	// typed is the operator for the selector's type, and mismatch says why there is none. Both are nil for free-form content, whose
	// operator depends on the value.
	typed    check
	mismatch error
}

// check applies an operator, without its negation, to a value without pointers.
type check func(*evaluation, reflect.Value) (bool, error)

func newTest(c *comparison, selected reflect.Type) *test {
	t := &test{comparison: c}
	if c.op == opMatches {
		t.pattern = sync.OnceValues(func() (*pattern, error) { return newPattern(c.value) })
	}
	if selected.Kind() != reflect.Interface {
		t.typed, t.mismatch = t.operatorFor(selected)
	}
	return t
}

// check returns the error that the comparison gives for every value.
func (t *test) check() error {
	err := t.mismatch
	if err == nil && t.pattern != nil {
		_, err = t.pattern()
	}
	return t.named(err)
}

func (t *test) named(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("cannot evaluate %.200s: %w", t.text, err)
}

// anyOf reports whether the comparison holds for a value that legs lead to from v.
func (t *test) anyOf(e *evaluation, v reflect.Value, legs [][]step) (bool, error) {
	if err := e.visit(1); err != nil {
		return false, err
	}
	v, found, err := follow(v, legs[0])
	switch {
	case err != nil:
		return false, t.named(err)
	case !found:
		return t.ifMissing && len(legs) == 1, nil // a missing list has no items
	case len(legs) == 1:
		ok, err := t.apply(e, concrete(v))
		return ok != t.negated, t.named(err)
	}
	if v = concrete(v); v.IsValid() {
		for i := range v.Len() {
			if ok, err := t.anyOf(e, v.Index(i), legs[1:]); ok || err != nil {
				return ok, err
			}
		}
	}
	return false, nil
}

func (t *test) apply(e *evaluation, v reflect.Value) (bool, error) {
	if err := e.visit(t.visits(v)); err != nil {
		return false, err
	}
	switch {
	case !v.IsValid() && t.op == opNil:
		return true, nil
	case t.mismatch != nil:
		return false, t.mismatch
	case !v.IsValid():
		return false, errors.New(`the value is null: test it with "is nil"`)
	case t.typed != nil:
		return t.typed(e, v)
	}
	if n, ok := reflect.TypeAssert[json.Number](v); ok {
		v = numberValue(n)
	}
	op, err := t.operatorFor(v.Type())
	if err != nil {
		return false, err
	}
	return op(e, v)
}

func numberValue(n json.Number) reflect.Value {
	if i, err := n.Int64(); err == nil {
		return reflect.ValueOf(i)
	}
	f, _ := n.Float64() // out of range is an infinity
	return reflect.ValueOf(f)
}

// operatorFor returns the comparison's operator for values of a type, or an error if it does not apply to that type.
func (t *test) operatorFor(typ reflect.Type) (check, error) {
	kind := typ.Kind()
	isCollection := kind == reflect.Slice || kind == reflect.Map
	switch {
	case t.op == opEqual && !isCollection:
		return equalTo(t.value, kind)
	case t.op == opIn && kind == reflect.String:
		return func(_ *evaluation, v reflect.Value) (bool, error) { return strings.Contains(v.String(), t.value), nil }, nil
	case t.op == opIn && kind == reflect.Map:
		return func(_ *evaluation, v reflect.Value) (bool, error) { return entry(v, t.value).IsValid(), nil }, nil
	case t.op == opIn && kind == reflect.Slice:
		return hasItem(t.value, indirect(typ.Elem()).Kind())
	case t.op == opMatches && (kind == reflect.String || typ == reflect.TypeFor[[]byte]()):
		return t.matches, nil
	case t.op == opEmpty && (isCollection || kind == reflect.String):
		return func(_ *evaluation, v reflect.Value) (bool, error) { return v.Len() == 0, nil }, nil
	case t.op == opNil && (isCollection || kind == reflect.Struct):
		return func(_ *evaluation, v reflect.Value) (bool, error) { return isCollection && v.IsNil(), nil }, nil
	}
	return nil, fmt.Errorf("the operator does not apply to %s: %s", describe(kind), t.advice(kind))
}

// advice says what to write for a value of a kind that the operator does not apply to.
func (t *test) advice(kind reflect.Kind) string {
	selector := strings.Join(t.path, ".")
	switch {
	case kind == reflect.Slice && t.op == opMatches:
		return fmt.Sprintf("write any %.100s as item { item matches %.100q }", selector, t.value)
	case kind == reflect.Slice:
		return fmt.Sprintf("write %.100q in %.100s", t.value, selector)
	case kind == reflect.Map || kind == reflect.Struct:
		return fmt.Sprintf("select one of its fields, as in %.100s.NAME", selector)
	case kind == reflect.String:
		return `use "is empty"`
	}
	return "use == or !="
}

func (t *test) matches(e *evaluation, v reflect.Value) (bool, error) {
	p, err := t.pattern()
	if err != nil {
		return false, err
	}
	if v.Kind() == reflect.String {
		return p.matches(e, v.String())
	}
	return p.matches(e, string(v.Bytes()))
}

// errOtherType marks a value that is not written as a number or a bool must be.
var errOtherType = errors.New("correct the value")

// equalTo returns a check that compares values of a kind with text.
func equalTo(text string, kind reflect.Kind) (check, error) {
	var equal func(reflect.Value) bool
	var err error
	switch {
	case kind == reflect.String:
		equal = func(v reflect.Value) bool { return v.String() == text }
	case kind == reflect.Bool:
		var want bool
		want, err = strconv.ParseBool(text)
		equal = func(v reflect.Value) bool { return v.Bool() == want }
	case reflect.Int <= kind && kind <= reflect.Int64:
		var want int64
		want, err = strconv.ParseInt(text, 0, 64)
		equal = func(v reflect.Value) bool { return v.Int() == want }
	case reflect.Uint <= kind && kind <= reflect.Uint64:
		var want uint64
		want, err = strconv.ParseUint(text, 0, 64)
		equal = func(v reflect.Value) bool { return v.Uint() == want }
	case kind == reflect.Float32 || kind == reflect.Float64:
		bits := 64
		if kind == reflect.Float32 {
			bits = 32
		}
		var want float64
		want, err = strconv.ParseFloat(text, bits)
		equal = func(v reflect.Value) bool { return v.Float() == want }
	default:
		return nil, fmt.Errorf("%s is not comparable with a value: select one of its fields", describe(kind))
	}
	if err != nil {
		return nil, fmt.Errorf("the field is %s, and %.64q is not: %w", describe(kind), text, errOtherType)
	}
	return func(_ *evaluation, v reflect.Value) (bool, error) { return equal(v), nil }, nil
}

// hasItem returns a check that looks for text in a list with items of a kind. In free-form content, it skips items of other types.
func hasItem(text string, kind reflect.Kind) (check, error) {
	equal := func(e *evaluation, item reflect.Value) (bool, error) {
		equal, err := equalTo(text, item.Kind())
		if errors.Is(err, errOtherType) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		return equal(e, item)
	}
	if kind != reflect.Interface {
		var err error
		if equal, err = equalTo(text, kind); err != nil {
			return nil, err
		}
	}
	return func(e *evaluation, list reflect.Value) (bool, error) {
		for i := range list.Len() {
			if item := concrete(list.Index(i)); item.IsValid() {
				if ok, err := equal(e, item); ok || err != nil {
					return ok, err
				}
			}
		}
		return false, nil
	}, nil
}

// describe names a kind for errors.
func describe(kind reflect.Kind) string {
	switch kind {
	case reflect.Invalid:
		return "null"
	case reflect.String:
		return "a text"
	case reflect.Bool:
		return "true or false"
	case reflect.Float32, reflect.Float64:
		return "a number"
	case reflect.Slice, reflect.Array:
		return "a list"
	case reflect.Map, reflect.Struct:
		return "an object"
	}
	return "a whole number"
}
