package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"consul.internal/test/printed"
)

// commandPattern matches a printed command: its name, and then flags, values and placeholders in capitals. The command ends at
// the first word of prose.
func commandPattern(t *testing.T) *regexp.Regexp {
	page, err := os.ReadFile("../../docs/reference/commands.md")
	if err != nil {
		t.Fatal(err)
	}
	names := []string{`systemctl [a-z-]+`, `journalctl`, `ch(own|mod|grp)`, `install -d`, `df`, `dig`, `export`, `sudo [a-z-]+`}
	for _, m := range regexp.MustCompile(`(?m)^## (consul .+)$`).FindAllStringSubmatch(string(page), -1) {
		names = append(names, m[1])
	}
	const word = `[^\s"` + "`" + `;,)]*`
	flag, value := `-`+word+`|-[a-zA-Z-]+ [a-z]+\b`, `([A-Z0-9@<]|[a-z]+\+)`+word
	next := `( (` + flag + `|` + value + `|` + word + printed.Hole + word + `))`
	// The second form is a flag that is appended to a command.
	pattern := regexp.MustCompile(`\b(` + strings.Join(names, "|") + `)` + next + `+|^ -[a-z-]+=` + word + next + `*`)
	pattern.Longest()
	return pattern
}

// TestPrintedCommandsAreQuoted checks that each value in a command of a message passes through the package shell.
func TestPrintedCommandsAreQuoted(t *testing.T) {
	tr, commands := load(t), commandPattern(t)
	for _, f := range tr.files {
		if f.test || topFolder(f.path) == "test" {
			continue
		}
		for _, value := range unquotedValues(f.file, commands) {
			t.Errorf("%s: a printed command contains this value; pass it through shell.Word or shell.Args", tr.at(value))
		}
	}
}

func TestUnquotedValues(t *testing.T) {
	commands := commandPattern(t)
	for code, want := range map[string]int{
		`"run: consul revoke " + name`:                                     1,
		`"run: consul revoke " + shell.Args(name)`:                         0,
		`"run: consul revoke " + shell.Word(name)`:                         1,
		`"consul revoke -site=" + shell.Word(dc) + " at " + hub`:           0,
		`f("%s is gone: run consul "+"revoke %[1]s", name)`:                1,
		`f("%.*s: run consul allow -service=%q %s", 9, a, name, node)`:     2,
		`f("consul explain %s.query.consul", name)`:                        1,
		`f("dig @%s -p %d", shell.Word(host), port)`:                       0,
		`f("the job of consul exec (session %s) has failed: %w", id, err)`: 0,
		`"consul force-leave %s"`:                                          1,
		`" -service=" + id`:                                                1,
		`"consul allow -service=a " + shell.Word(node)`:                    1,
		`"chmod 700 " + dir`:                                               1,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", `package p; var _ = `+code, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(unquotedValues(file, commands)); got != want {
			t.Errorf("%s has %d unquoted values, want %d", code, got, want)
		}
	}
}

// unquotedValues returns the values that a concatenation or a format puts into a command without the right quoting.
func unquotedValues(file *ast.File, commands *regexp.Regexp) (found []ast.Expr) {
	check := func(e ast.Expr, args []ast.Expr) {
		text, values := printed.Template(e, args)
		if len(values) == 0 || !strings.Contains(text, " ") {
			return
		}
		for _, span := range commands.FindAllStringIndex(text, -1) {
			for at := span[0]; at < span[1]; at++ {
				if text[at] != printed.Hole[0] {
					continue
				}
				value := values[strings.Count(text[:at], printed.Hole)]
				if !isQuoted(value, text[span[0]:at]) && !slices.Contains(found, value) {
					found = append(found, value)
				}
			}
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			if _, name := calledName(n); name == "New" || name == "Parent" {
				return false // the help of a command
			}
			for i, arg := range n.Args {
				check(arg, n.Args[i+1:])
			}
		case *ast.ValueSpec:
			for _, format := range n.Values { // its arguments are out of sight, so the format itself is reported
				check(format, slices.Repeat([]ast.Expr{format}, 9))
			}
		case *ast.BinaryExpr:
			check(n, nil)
		}
		return true
	})
	return found
}

// isQuoted reports whether a value is safe after the given start of a command. An argument needs shell.Args, or it could
// become a flag.
func isQuoted(value ast.Expr, before string) bool {
	call, ok := value.(*ast.CallExpr)
	if !ok {
		return false
	}
	pkg, name := calledName(call)
	words := strings.Fields(before)
	last := words[len(words)-1]
	ofFlag := !strings.HasSuffix(before, " ") || (strings.HasPrefix(last, "-") && !strings.Contains(last, "="))
	return isName(pkg, "shell") && (name == "Args" || ofFlag)
}
