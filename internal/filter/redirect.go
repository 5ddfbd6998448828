package filter

// Redirect maps a selector path in a filter expression to the path that is actually compared.
type Redirect func(path []string) []string

// NewRedirected is like New, but passes the selector of each comparison through redirect. Selectors
// that begin with a variable of "any" or "all" stay as they are.
func NewRedirected[T any](expr string, redirect Redirect) (*Filter[T], error) {
	return newFilter(expr, whole[T](), redirect, nil)
}

// redirected applies c.redirect to a selector path, unless the path starts with a bound variable.
func (c *compiler) redirected(path []string, s scope) []string {
	if c.redirect == nil || s.variable(path[0]) >= 0 {
		return path
	}
	return c.redirect(path)
}
