package arch

import (
	"go/ast"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"consul.internal/internal/version"
	"consul.internal/model/capability"
)

// labelsData lists the folders and files that may name an old level, because they label stored data with the level that reads it.
// Other code may do so only in a field named Level, as that of generic.Object.
var labelsData = []string{"store/fsm", "store/state", "cmd/consul/snapshot/release.go"}

// oldLevels returns the names of the levels below capability.Oldest. It omits First, which stands for no requirement.
func oldLevels(t *testing.T, tr *tree) map[string]bool {
	old := map[string]bool{}
	at := slices.IndexFunc(tr.files, func(f source) bool { return f.path == "model/capability/level.go" })
	for n := range ast.Preorder(tr.files[at].file) {
		spec, ok := n.(*ast.ValueSpec)
		if !ok {
			continue
		}
		name := spec.Names[0].Name
		switch value := spec.Values[0].(type) {
		case *ast.Ident:
			old[name] = old[value.Name]
		case *ast.BasicLit:
			level, _ := strconv.Atoi(value.Value)
			old[name] = level > int(capability.First) && level < int(capability.Oldest)
		}
	}
	if !old["Lease"] {
		t.Fatalf("the levels are %v, want Lease among the old ones", old)
	}
	return old
}

// TestNoGateBelowOldest fails for code that serves peers of an unsupported release.
func TestNoGateBelowOldest(t *testing.T) {
	tr := load(t)
	old := oldLevels(t, tr)
	isOld := func(n ast.Node) bool {
		sel, ok := n.(*ast.SelectorExpr)
		return ok && isName(sel.X, "capability") && old[sel.Sel.Name]
	}
	partOfBuild := regexp.MustCompile(`\+\d+\.\d+\.`)
	for _, f := range tr.files {
		if f.test || topFolder(f.path) == "test" {
			continue
		}
		labels := slices.Contains(labelsData, f.path) || slices.Contains(labelsData, path.Dir(f.path))
		var label ast.Node
		for n := range ast.Preorder(f.file) {
			if field, ok := n.(*ast.KeyValueExpr); ok && isName(field.Key, "Level") {
				label = field.Value
			}
			operation, isOperation := n.(*ast.BinaryExpr)
			compares := isOperation && (isOld(operation.X) || isOld(operation.Y))
			if compares || (isOld(n) && !labels && n != label) {
				t.Errorf("%s: every release since %s has this level: delete the code for older ones", tr.at(n), version.Oldest)
			}
			if text, ok := n.(*ast.BasicLit); ok && text.Kind == token.STRING && partOfBuild.MatchString(text.Value) {
				t.Errorf("%s: %s matches a version string: use a capability level, or package version", tr.at(n), text.Value)
			}
		}
	}
}

func TestOldestLevelIsThatOfOldestRelease(t *testing.T) {
	isAfterOldest := func(l capability.Level) bool {
		return l.Release() != version.Oldest && !version.IsUnsupported(version.API+"+"+l.Release())
	}
	if isAfterOldest(capability.Oldest) || (capability.Oldest < capability.Latest && !isAfterOldest(capability.Oldest+1)) {
		t.Errorf("capability.Oldest is %d, want the level of release %s", capability.Oldest, version.Oldest)
	}
}
