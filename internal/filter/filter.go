package filter

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"

	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
	"github.com/hashicorp/go-bexpr"
	"github.com/hashicorp/go-bexpr/grammar"
)

const (
	// maxLength is the maximum length of an expression in bytes, which also bounds the parser's
	// recursion. Programs often list the IDs they want; this leaves room for a thousand.
	maxLength = 32 << 10
	// maxSteps limits the work of parsing a malicious expression.
	maxSteps = 1_000_000
	// maxRewritten is like maxSteps for the rewritten expression, which is longer wherever a
	// selector traverses a list.
	maxRewritten = 3_000_000
)

// Filter matches values of one type. A nil *Filter matches everything.
type Filter[T any] struct {
	eval *bexpr.Evaluator
	// guarded returns a slower evaluator that first checks that each path element exists, or nil
	// if it cannot be built. It is built lazily, the first time eval fails.
	guarded func() *bexpr.Evaluator
	// request is set for a long expression from Compile. Its matches can take seconds, so they end when the request is canceled.
	request context.Context
}

// New compiles an expression for values of type T; "" returns a nil filter.
func New[T any](expr string) (*Filter[T], error) { return newFilter[T](expr, nil) }

// Compile is like New for the expression of a request. A long expression waits for a turn, because each byte costs about as much to
// parse as a record costs to encode. The filter is valid only until ctx is canceled.
func Compile[T any](ctx context.Context, expr string) (*Filter[T], error) {
	size := min(len(expr), maxLength) * cpu.Record
	f, err := cpu.Compute(ctx, size, func() (*Filter[T], error) { return New[T](expr) })
	if err == nil && size >= cpu.Long {
		f.request = ctx
	}
	return f, err
}

func newFilter[T any](expr string, redirect Redirect) (*Filter[T], error) {
	if expr == "" {
		return nil, nil
	}
	if len(expr) > maxLength {
		return nil, fault.Newf(fault.Invalid,
			"Failed to create boolean expression evaluator: expression is longer than %d bytes; shorten the filter", maxLength)
	}
	ast, err := parse(expr)
	if err != nil {
		return nil, fault.Newf(fault.Invalid, "Failed to create boolean expression evaluator: %w", err)
	}
	compile := func(guard bool) (*bexpr.Evaluator, error) {
		w := rewriter{guard: guard, redirect: redirect}
		if err := w.expression(ast, scope{root: reflect.TypeFor[T]()}); err != nil {
			return nil, err
		}
		return bexpr.CreateEvaluator(w.String(), bexpr.WithTagName("json"), bexpr.WithMaxExpressions(maxRewritten))
	}
	eval, err := compile(false)
	if err != nil {
		return nil, fault.Newf(fault.Invalid, "Failed to create boolean expression evaluator: %w", err)
	}
	return &Filter[T]{eval: eval, guarded: sync.OnceValue(func() *bexpr.Evaluator {
		guarded, err := compile(true)
		if err != nil {
			return nil // the guarded form became too long; the caller reports the first error
		}
		return guarded
	})}, nil
}

// Match reports whether v satisfies the filter expression.
func (f *Filter[T]) Match(v T) (bool, error) {
	if f == nil {
		return true, nil
	}
	if f.request != nil && errors.Is(f.request.Err(), context.Canceled) {
		return false, fault.With(fault.Unavailable, context.Cause(f.request))
	}
	ok, err := f.eval.Evaluate(v)
	if err != nil {
		if guarded := f.guarded(); guarded != nil {
			ok, err = guarded.Evaluate(v)
		}
	}
	if err != nil {
		return false, fault.Newf(fault.Invalid, "Failed to filter results: %w", err)
	}
	return ok, nil
}

// Slice returns the items that match f. If f is nil, it returns items without copying.
func Slice[T any](f *Filter[T], items []T) ([]T, error) {
	if f == nil {
		return items, nil
	}
	kept := make([]T, 0, len(items))
	for _, v := range items {
		ok, err := f.Match(v)
		if err != nil {
			return nil, err
		}
		if ok {
			kept = append(kept, v)
		}
	}
	return kept, nil
}

// scope defines what a selector may refer to: the root type's fields and the bound variables.
type scope struct {
	root  reflect.Type
	names map[string]reflect.Type // a nil type denotes a map key or slice index
}

func (s scope) with(name string, t reflect.Type) scope {
	names := make(map[string]reflect.Type, len(s.names)+1)
	for k, v := range s.names {
		names[k] = v
	}
	names[name] = t
	return scope{root: s.root, names: names}
}

// rewriter turns selectors that traverse a list ("Checks.Status") into an explicit "any".
// Users expect the implicit form to work, but current go-bexpr does not support it.
type rewriter struct {
	strings.Builder
	bound    int
	guard    bool     // write a check that each path element exists; see absent
	redirect Redirect // optional
}

// absent writes an existence check in front of the next term. If an element of path is missing, the guarded term evaluates to the
// given result. absent returns the closing text to write after the term.
func (w *rewriter) absent(path []string, s scope, result bool) (end string) {
	if !w.guard {
		return ""
	}
	var terms []string
	term := func(write func(*rewriter)) {
		var part rewriter
		write(&part)
		terms = append(terms, part.String())
	}
	for n := 1; n < len(path); n++ {
		if n > 1 {
			if t := s.exactly(path[:n-1]); t != nil && (t.Kind() == reflect.Map || t.Kind() == reflect.Interface) {
				term(func(part *rewriter) {
					part.quote(path[n-1])
					part.WriteString(operators[present(result)])
					part.selector(path[:n-1])
				})
			}
		}
		if t := s.exactly(path[:n]); t != nil && t.Kind() == reflect.Pointer {
			term(func(part *rewriter) {
				part.selector(path[:n])
				part.WriteString(operators[known(result)])
			})
		}
	}
	if len(terms) == 0 {
		return ""
	}
	and := " and "
	if result {
		and = " or "
	}
	w.WriteByte('(')
	for _, t := range terms {
		w.WriteString(t + and)
	}
	return ")"
}

// present returns the operator that tests a map key in an existence check; the function known does the same for a pointer. The
// check reads "missing or TERM" if result is true, and "exists and TERM" otherwise.
func present(result bool) grammar.MatchOperator {
	if result {
		return grammar.MatchNotIn
	}
	return grammar.MatchIn
}

func known(result bool) grammar.MatchOperator {
	if result {
		return grammar.MatchIsNil
	}
	return grammar.MatchIsNotNil
}

// expression writes an expression with as few parentheses as possible: the parser takes
// time exponential in their depth.
func (w *rewriter) expression(e grammar.Expression, s scope) error {
	switch e := e.(type) {
	case *grammar.UnaryExpression:
		w.WriteString("not ")
		_, binary := e.Operand.(*grammar.BinaryExpression)
		return w.grouped(binary, e.Operand, s)
	case *grammar.BinaryExpression:
		// "and" binds tighter than "or", and both are associative.
		and := e.Operator == grammar.BinaryOpAnd
		if err := w.grouped(and && isOr(e.Left), e.Left, s); err != nil {
			return err
		}
		if and {
			w.WriteString(" and ")
		} else {
			w.WriteString(" or ")
		}
		return w.grouped(and && isOr(e.Right), e.Right, s)
	case *grammar.MatchExpression:
		return w.match(e, w.redirected(e.Selector.Path, s), s)
	case *grammar.CollectionExpression:
		return w.collection(e, s)
	}
	return fmt.Errorf("bug: the filter contains an expression of the unsupported type %T; please report this", e)
}

func (w *rewriter) grouped(group bool, e grammar.Expression, s scope) error {
	if !group {
		return w.expression(e, s)
	}
	w.WriteByte('(')
	defer w.WriteByte(')')
	return w.expression(e, s)
}

func isOr(e grammar.Expression) bool {
	b, ok := e.(*grammar.BinaryExpression)
	return ok && b.Operator == grammar.BinaryOpOr
}

func (w *rewriter) match(e *grammar.MatchExpression, path []string, s scope) error {
	list, elem, err := s.resolve(path)
	if err != nil {
		return fmt.Errorf("Selector %q is not valid", strings.Join(e.Selector.Path, "."))
	}
	if list > 0 {
		end := w.absent(path[:list], s, false)
		defer func() { w.WriteString(end) }()
		w.bound++
		name := fmt.Sprintf("item_%d", w.bound)
		w.WriteString("(any ")
		w.selector(path[:list])
		w.WriteString(" as _, " + name + " { ")
		defer w.WriteString(" })")
		return w.match(e, append([]string{name}, path[list:]...), s.with(name, elem))
	}
	end := w.absent(path, s, e.Operator.NotPresentDisposition())
	defer func() { w.WriteString(end) }()
	switch e.Operator {
	case grammar.MatchIn, grammar.MatchNotIn:
		w.value(e.Value)
		w.WriteString(operators[e.Operator])
		w.selector(path)
	default:
		w.selector(path)
		w.WriteString(operators[e.Operator])
		if e.Value != nil {
			w.value(e.Value)
		}
	}
	return nil
}

func (w *rewriter) collection(e *grammar.CollectionExpression, s scope) error {
	list, _, err := s.resolve(e.Selector.Path)
	t := s.typeOf(e.Selector.Path)
	isCollection := t != nil && (t.Kind() == reflect.Slice || t.Kind() == reflect.Map)
	if err != nil || list > 0 || !isCollection {
		return fmt.Errorf("Selector %q is not valid", e.Selector.String())
	}
	end := w.absent(e.Selector.Path, s, e.Op == grammar.CollectionOpAll)
	defer func() { w.WriteString(end) }()
	if e.Op == grammar.CollectionOpAll {
		w.WriteString("(all ")
	} else {
		w.WriteString("(any ")
	}
	w.selector(e.Selector.Path)
	b := e.NameBinding
	switch b.Mode {
	case grammar.CollectionBindDefault:
		if t.Kind() == reflect.Slice {
			s = s.with(b.Default, t.Elem())
		} else {
			s = s.with(b.Default, nil)
		}
		w.WriteString(" as " + b.Default)
	case grammar.CollectionBindIndex:
		s = s.with(b.Index, nil)
		w.WriteString(" as " + b.Index + ", _")
	case grammar.CollectionBindValue:
		s = s.with(b.Value, t.Elem())
		w.WriteString(" as _, " + b.Value)
	default:
		s = s.with(b.Index, nil).with(b.Value, t.Elem())
		w.WriteString(" as " + b.Index + ", " + b.Value)
	}
	w.WriteString(" { ")
	defer w.WriteString(" })")
	return w.expression(e.Inner, s)
}

var operators = map[grammar.MatchOperator]string{
	grammar.MatchEqual: " == ", grammar.MatchNotEqual: " != ",
	grammar.MatchIn: " in ", grammar.MatchNotIn: " not in ",
	grammar.MatchContains: " contains ", grammar.MatchNotContains: " not contains ",
	grammar.MatchIsEmpty: " is empty", grammar.MatchIsNotEmpty: " is not empty",
	grammar.MatchMatches: " matches ", grammar.MatchNotMatches: " not matches ",
	grammar.MatchIsNil: " is nil", grammar.MatchIsNotNil: " is not nil",
}

// resolve type-checks path. If the path traverses a slice, path[:list] selects that slice and
// elem is its element type.
func (s scope) resolve(path []string) (list int, elem reflect.Type, err error) {
	if len(path) == 0 {
		return 0, nil, fmt.Errorf("the filter has an empty selector: name a field, as in Service.Port == 80")
	}
	t, rest := s.root, path
	if bound, ok := s.names[path[0]]; ok {
		t, rest = bound, path[1:]
		if t == nil && len(rest) > 0 {
			return 0, nil, fmt.Errorf("the filter uses a field of %q, which has no fields: compare the value itself", path[0])
		}
	}
	for i, part := range rest {
		t = indirect(t)
		switch t.Kind() {
		case reflect.Struct:
			f, ok := field(t, part)
			if !ok {
				return 0, nil, fmt.Errorf("the filter uses the unknown field %q: use the field names of the endpoint's JSON answer", part)
			}
			t = f.Type
		case reflect.Map:
			t = t.Elem()
		case reflect.Slice:
			return len(path) - len(rest) + i, t.Elem(), nil
		case reflect.Interface:
			return 0, nil, nil // free-form content is checked by the evaluator
		default:
			return 0, nil, fmt.Errorf("the filter uses the field %q of a value that has no fields: compare the value itself", part)
		}
	}
	return 0, nil, nil
}

// typeOf returns the type that a valid path selects, with pointers dereferenced.
func (s scope) typeOf(path []string) reflect.Type { return indirect(s.exactly(path)) }

// exactly is like typeOf but keeps a final pointer type. It returns nil if the type is unknown.
func (s scope) exactly(path []string) reflect.Type {
	t := s.root
	if len(path) > 0 {
		if bound, ok := s.names[path[0]]; ok {
			t, path = bound, path[1:]
		}
	}
	for _, part := range path {
		if t = indirect(t); t == nil {
			return nil
		}
		switch t.Kind() {
		case reflect.Struct:
			f, ok := field(t, part)
			if !ok {
				return nil
			}
			t = f.Type
		case reflect.Map:
			t = t.Elem()
		default:
			return nil
		}
	}
	return t
}

func indirect(t reflect.Type) reflect.Type {
	for t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

func field(t reflect.Type, name string) (reflect.StructField, bool) {
	for f := range t.Fields() {
		tag, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.IsExported() && (tag == name || (tag == "" && f.Name == name)) {
			return f, true
		}
	}
	return reflect.StructField{}, false
}

func (w *rewriter) selector(path []string) {
	w.WriteString(path[0])
	for _, p := range path[1:] {
		w.WriteByte('[')
		w.quote(p)
		w.WriteByte(']')
	}
}

func (w *rewriter) value(v *grammar.MatchValue) { w.quote(v.Raw) }

// quote writes s as a string literal that parses back unchanged. It uses hex escapes because the
// grammar has no \" escape and treats a leading slash as a JSON pointer.
func (w *rewriter) quote(s string) {
	w.WriteByte('"')
	for i := range len(s) {
		if c := s[i]; c < ' ' || c == '"' || c == '\\' || c == '/' || c == 0x7f {
			fmt.Fprintf(w, `\x%02x`, c)
		} else {
			w.WriteByte(c)
		}
	}
	w.WriteByte('"')
}
