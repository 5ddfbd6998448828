package filter

import (
	"context"
	"reflect"

	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
)

// maxLength is the maximum length of an expression in bytes. Programs often list the IDs they want; this leaves room for a thousand.
const maxLength = 32 << 10

// Filter matches values of one type. A nil *Filter matches everything. A Filter is safe for concurrent use.
type Filter[T any] struct {
	layout Layout[T]
	root   predicate
	traits
}

// Layout describes values whose JSON object joins the fields of several structs.
type Layout[T any] struct {
	// Types are the types of the parts. A selector begins in the first part that has its field.
	Types []reflect.Type
	// Part returns the part of v that has the type Types[i].
	Part func(v T, i int) any
	// MissingMatches makes "matches" true for a missing map key, as it is in Consul.
	MissingMatches bool
}

// whole returns the layout of an ordinary struct.
func whole[T any]() Layout[T] {
	return Layout[T]{Types: []reflect.Type{reflect.TypeFor[T]()}, Part: func(v T, _ int) any { return v }}
}

// New compiles an expression for values of type T; "" returns a nil filter.
func New[T any](expr string) (*Filter[T], error) { return newFilter(expr, whole[T](), nil, nil) }

// Compile is like New for the expression of a request. It applies the limits of CheckLimits, and a long expression waits for a turn.
func Compile[T any](ctx context.Context, expr string) (*Filter[T], error) {
	if expr == "" {
		return nil, nil
	}
	return CompileFor(ctx, expr, whole[T]())
}

// CompileFor is like Compile for values of the given layout.
func CompileFor[T any](ctx context.Context, expr string, l Layout[T]) (*Filter[T], error) {
	size := min(len(expr), maxLength) * cpu.Record
	return cpu.Compute(ctx, size, func() (*Filter[T], error) { return newFilter(expr, l, nil, new(limits)) })
}

func newFilter[T any](expr string, l Layout[T], redirect Redirect, most *limits) (*Filter[T], error) {
	if expr == "" {
		return nil, nil
	}
	if len(expr) > maxLength {
		return nil, fault.Newf(fault.Invalid,
			"Failed to create boolean expression evaluator: expression is longer than %d bytes; shorten the filter", maxLength)
	}
	tree, err := parse(expr, most)
	if err != nil {
		return nil, fault.Newf(fault.Invalid, "Failed to create boolean expression evaluator: %w", err)
	}
	var s scope
	for _, t := range l.Types {
		s = append(s, slot{typ: t, isPart: true})
	}
	c := &compiler{redirect: redirect, missingMatches: l.MissingMatches, traits: traits{slots: len(s)}}
	root, err := tree.compile(c, s)
	if err != nil {
		return nil, fault.Newf(fault.Invalid, "Failed to create boolean expression evaluator: %w", err)
	}
	return &Filter[T]{layout: l, root: root, traits: c.traits}, nil
}

// Check returns an error if a comparison fails for every value that it reads, as Tags == a does for a list. New accepts such an
// expression, because it may be stored, and Match fails only when it reaches that comparison.
func (f *Filter[T]) Check() error {
	if f == nil {
		return nil
	}
	for _, check := range f.checks {
		if err := check(); err != nil {
			return fault.With(fault.Invalid, err)
		}
	}
	return nil
}

// Match reports whether v satisfies the filter expression. Use Scan for the filter of a request.
func (f *Filter[T]) Match(v T) (bool, error) { return f.Scan(nil, v) }

// Scan is like Match for one value of a scan. It can take seconds, so it pauses and ends as t says.
func (f *Filter[T]) Scan(t *cpu.Turn, v T) (bool, error) {
	if f == nil {
		return true, nil
	}
	if err := t.Spend(cpu.Record); err != nil {
		return false, err
	}
	ok, err := f.root(f.begin(t, v))
	if err != nil {
		return false, fault.Newf(fault.Invalid, "Failed to filter results: %w", err)
	}
	return ok, nil
}

func (f *Filter[T]) begin(t *cpu.Turn, v T) *evaluation {
	e := &evaluation{slots: make([]reflect.Value, f.slots), turn: t}
	for i := range f.layout.Types {
		e.slots[i] = reflect.ValueOf(f.layout.Part(v, i))
	}
	return e
}

// Slice returns the items that match f. If f is nil, it returns items without copying.
func Slice[T any](t *cpu.Turn, f *Filter[T], items []T) ([]T, error) {
	if f == nil {
		return items, nil
	}
	kept := make([]T, 0, len(items))
	for _, v := range items {
		ok, err := f.Scan(t, v)
		if err != nil {
			return nil, err
		}
		if ok {
			kept = append(kept, v)
		}
	}
	return kept, nil
}
