package arch

import (
	"go/ast"
	"strings"
	"testing"

	"consul.internal/model/condition"
)

// TestProblemsAreListedAndUsed checks that each declared problem is in the manual's list, that the product reports it, and that
// With gets a value for each placeholder.
func TestProblemsAreListedAndUsed(t *testing.T) {
	tr, listed, used, declared := load(t), map[string]condition.Problem{}, map[string]bool{}, 0
	for _, p := range condition.All() {
		listed[strings.ReplaceAll(string(p.Code), "-", "")] = p
	}
	for _, f := range tr.files {
		// named returns the key in listed of an expression such as condition.NoLeader.
		named := func(n ast.Node) string {
			if sel, ok := n.(*ast.SelectorExpr); ok && isName(sel.X, "condition") {
				return strings.ToLower(sel.Sel.Name)
			}
			if id, ok := n.(*ast.Ident); ok && f.pkg == "model/condition" {
				return strings.ToLower(id.Name)
			}
			return ""
		}
		ast.Inspect(f.file, func(n ast.Node) bool {
			if strings.HasPrefix(f.path, "model/condition/problems_") {
				if _, ok := n.(*ast.ValueSpec); ok {
					declared++
				}
				return true
			}
			used[named(n)] = used[named(n)] || !f.test
			if call, ok := n.(*ast.CallExpr); ok {
				receiver, method := calledName(call)
				if p, ok := listed[named(receiver)]; ok && method == "With" && len(call.Args) != len(p.Placeholders()) {
					t.Errorf("%s: %s needs values for %v", tr.at(n), p.Code, p.Placeholders())
				}
			}
			return true
		})
	}
	for name, p := range listed {
		if !used[name] {
			t.Errorf("nothing reports %s, or its variable has another name", p.Code)
		}
	}
	if declared != len(listed) {
		t.Errorf("%d problems are declared, but their groups list %d", declared, len(listed))
	}
}
