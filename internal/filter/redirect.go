package filter

// Redirect maps a selector path in a filter expression to the path that is actually compared.
type Redirect func(path []string) []string

// NewRedirected is like New, but passes the selector of each comparison through redirect. Selectors
// that begin with a variable of "any" or "all" stay as they are.
func NewRedirected[T any](expr string, redirect Redirect) (*Filter[T], error) {
	return newFilter[T](expr, redirect)
}

// redirected applies w.redirect to a selector path, unless the path starts with a bound variable.
func (w *rewriter) redirected(path []string, s scope) []string {
	if w.redirect == nil || len(path) == 0 {
		return path
	}
	if _, bound := s.names[path[0]]; bound {
		return path
	}
	return w.redirect(path)
}
