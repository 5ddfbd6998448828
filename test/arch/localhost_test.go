package arch

import (
	"go/ast"
	"slices"
	"testing"
)

// otherDialers are the files whose http.Transport does without package loopback, with the reason.
var otherDialers = map[string]string{
	"agent/containers/engine.go": "it dials a Unix socket",
	"checks/docker.go":           "it sends no secret",
	"dnsserver/recurse/https.go": "it gets an open connection",
}

// TestHTTPClientsAvoidIPv6Localhost keeps new HTTP clients from giving their secrets to another user who listens on [::1].
func TestHTTPClientsAvoidIPv6Localhost(t *testing.T) {
	tr := load(t)
	for _, f := range tr.files {
		safe := slices.ContainsFunc(f.file.Imports, func(i *ast.ImportSpec) bool { return i.Path.Value == `"`+module+`/internal/loopback"` })
		if safe || f.test || below(f.pkg, []string{"test", "scripts"}) || otherDialers[f.path] != "" {
			continue
		}
		for n := range ast.Preorder(f.file) {
			literal, ok := n.(*ast.CompositeLit)
			if !ok {
				continue
			}
			if kind, ok := literal.Type.(*ast.SelectorExpr); ok && isName(kind.X, "http") && kind.Sel.Name == "Transport" {
				t.Errorf("%s: an http.Transport that may dial localhost at [::1] first; use loopback.Dial or loopback.IPv4First", tr.at(n))
			}
		}
	}
}
