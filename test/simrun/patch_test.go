package simrun

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const root = "../.."

// constants returns the values of the string constants in a file that have the given type.
func constants(t *testing.T, file, typeName string) (values []string) {
	tree, err := parser.ParseFile(token.NewFileSet(), filepath.Join(root, file), nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	for node := range ast.Preorder(tree) {
		spec, ok := node.(*ast.ValueSpec)
		if !ok || len(spec.Values) != 1 {
			continue
		}
		name, _ := spec.Type.(*ast.Ident)
		if literal, ok := spec.Values[0].(*ast.BasicLit); ok && name != nil && name.Name == typeName {
			value, _ := strconv.Unquote(literal.Value)
			values = append(values, value)
		}
	}
	return values
}

// TestPatches checks that each patch still applies, and names promises that the judge knows.
func TestPatches(t *testing.T) {
	patches, err := ReadPatches(filepath.Join(root, Patches), nil)
	more, errMore := ReadPatches(filepath.Join(root, ScenarioPatches), nil)
	if err := errors.Join(err, errMore); err != nil {
		t.Fatal(err)
	}
	patches = append(patches, more...)
	known := append(constants(t, "test/judge/report.go", "Promise"), constants(t, "test/judge/model/judge.go", "Rule")...)
	for _, p := range patches {
		files, err := p.apply(root)
		if err != nil {
			t.Error(err)
		}
		for file, text := range files {
			if _, err := parser.ParseFile(token.NewFileSet(), file, text, 0); err != nil {
				t.Errorf("patch %s: %v", p.Name, err)
			}
			if strings.HasPrefix(file, "test/") || strings.HasSuffix(file, "_test.go") {
				t.Errorf("patch %s changes %s, want only files of the product", p.Name, file)
			}
		}
		for _, promise := range p.Promises {
			if !slices.Contains(known, promise) {
				t.Errorf("patch %s names the promise %q, want one of %q", p.Name, promise, known)
			}
		}
	}
}

const header = "Area: store\nFault: It is wrong.\nPromises: G5, one primary\n\n"

func TestApply(t *testing.T) {
	const before, files = "a\n\nb\nc\nbb\nc\n", "diff --git a/f b/f\nindex 1..2 100644\n--- a/f\n+++ b/f\n"
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "f"), []byte(before), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ name, text, want, wantErr string }{
		{"two hunks", header + files + "@@ -9 +9 @@\n a\n\n-b\n+x\n@@ -1 +1 @@\n bb\n+y\n c\n", "a\n\nx\nc\nbb\ny\nc\n", ""},
		{"whole lines", header + files + "@@\n-b\n c\n", "a\n\nc\nbb\nc\n", ""},
		{"changed lines", header + files + "@@\n-z\n", "", "0 times"},
		{"ambiguous lines", header + files + "@@\n-c\n", "", "2 times"},
		{"missing file", header + "--- a/g\n+++ b/g\n@@\n-c\n", "", "no longer applies"},
		{"no diff", header, "", "changes no file"},
		{"no promises", "Area: store\nFault: It is wrong.\n\n" + files + "@@\n-a\n", "", "the header needs"},
	} {
		var got map[string]string
		p, err := parsePatch("p", c.text)
		if err == nil {
			got, err = p.apply(dir)
		}
		if got["f"] != c.want || (err == nil) != (c.wantErr == "") || (err != nil && !strings.Contains(err.Error(), c.wantErr)) {
			t.Errorf("%s: got %q and %v, want %q and %q", c.name, got["f"], err, c.want, c.wantErr)
		}
	}
	if after, _ := os.ReadFile(filepath.Join(dir, "f")); string(after) != before {
		t.Errorf("the file has changed to %q", after)
	}
}
