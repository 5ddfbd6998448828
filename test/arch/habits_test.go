package arch

import (
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// launches lists the files that may have a bare go statement, with the reason.
var launches = map[string]string{
	"store/store.go":        "raft never answers a future after its shutdown, so a goroutine that waits for one may never end",
	"internal/logx/sink.go": "Close waits with a timeout, because the writer behind the sink may block forever",
}

// bubbles are test files without a synctest import whose functions other tests call in
// fake time.
var bubbles = map[string]bool{
	"view/feed_test.go": true, "server/external_test.go": true, "test/scenario/answers/steered_readers_test.go": true,
	"test/scenario/answers/steered_rules_test.go": true, "test/scenario/answers/steered_unchanged_test.go": true,
	"gossip/branch_spread_test.go": true, "view/mirror_provisional_test.go": true, "view/session_transfer_test.go": true,
	"store/replay_test.go": true, "view/mirror_entry_state_test.go": true,
	"test/scenario/incidents/names_test.go": true, "test/scenario/incidents/record_test.go": true,
}

// TestHabits checks that no file has a construct that the project forbids, such as a
// bare go statement, an init function or a sleep in real time.
func TestHabits(t *testing.T) {
	tr := load(t)
	foreignPage := regexp.MustCompile(`https?://[a-z.]*(hashicorp\.com|consul\.io)`)
	for _, f := range tr.files {
		ast.Inspect(f.file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.GoStmt:
				if launches[f.path] == "" && !f.test && f.pkg != "test/conformance" {
					t.Errorf("%s: a bare go statement; use WaitGroup.Go, so that the goroutine is waited for", tr.at(n))
				}
			case *ast.FuncDecl:
				if n.Name.Name == "init" && n.Recv == nil {
					t.Errorf("%s: an init function", tr.at(n))
				}
			case *ast.BinaryExpr:
				if n.Op == token.LOR && (isAnd(n.X) || isAnd(n.Y)) {
					t.Errorf("%s: && and || are mixed without brackets", tr.at(n))
				}
			case *ast.BasicLit:
				if !f.test && foreignPage.MatchString(n.Value) {
					t.Errorf("%s: a link to another product's website; name a page in docs", tr.at(n))
				}
			case *ast.CallExpr:
				if sel, ok := n.Fun.(*ast.SelectorExpr); ok && f.test && isName(sel.X, "time") && sel.Sel.Name == "Sleep" && !sleepsInBubble(f) {
					t.Errorf("%s: time.Sleep in a test", tr.at(n))
				}
			}
			return true
		})
		for _, group := range f.file.Comments {
			for _, word := range []string{"TODO", "FIXME", "XXX"} {
				if strings.Contains(group.Text(), word) {
					t.Errorf("%s: %s in a comment", tr.at(group), word)
				}
			}
		}
		for _, d := range f.file.Decls {
			if g, ok := d.(*ast.GenDecl); ok && g.Tok == token.IMPORT {
				for _, spec := range g.Specs {
					if name := spec.(*ast.ImportSpec).Name; name != nil && name.Name == "." {
						t.Errorf("%s: a dot import", tr.at(spec))
					}
				}
			}
		}
	}
}

// sleepsInBubble reports whether the file's tests run in fake time, where a sleep is
// exact and costs nothing.
func sleepsInBubble(f source) bool {
	if bubbles[f.path] {
		return true
	}
	for _, imp := range f.file.Imports {
		if imp.Path.Value == `"testing/synctest"` {
			return true
		}
	}
	found := false
	ast.Inspect(f.file, func(n ast.Node) bool {
		if sel, ok := n.(*ast.SelectorExpr); ok && isName(sel.X, "lab") {
			found = found || slices.Contains([]string{"Bubble", "Cluster", "Sites", "Fleet"}, sel.Sel.Name)
		}
		return !found
	})
	return found
}

func isAnd(e ast.Expr) bool {
	b, ok := e.(*ast.BinaryExpr)
	return ok && b.Op == token.LAND
}

func isName(e ast.Expr, name string) bool {
	id, ok := e.(*ast.Ident)
	return ok && id.Name == name
}
