package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"slices"
	"strings"
	"testing"
)

// oldPeersFile is the fallback for the releases that send errors without a reason.
const oldPeersFile = "internal/fault/old_peers.go"

// textMatchers lists the functions that may match the text of an error, with the source of that text.
var textMatchers = map[string]string{
	// These clients of the HTTP API match texts that Consul has too, and that must not change. Consul sends no reason.
	"acl/watchrights.unsupported":                      "Consul",
	"cmd/consul/command.IsUnknownDatacenter":           "Consul",
	"cmd/consul/command.nextStep":                      "Consul",
	"cmd/consul/doctor.unanswered":                     "Consul",
	"cmd/consul/machines.agentToken":                   "Consul",
	"cmd/consul/migrate/clustercopy.get":               "Consul",
	"cmd/consul/migrate/clustercopy.listConfigEntries": "Consul",
	"cmd/consul/migrate/clustercopy.send":              "Consul",
	"cmd/consul/migrate/clustercopy.temporary":         "Consul",
	"cmd/consul/migrate/clustercopy.tokenEnded":        "Consul",
	"cmd/consul/query.findQuery":                       "Consul",
	"federation/bridge.Explain":                        "Consul",
	"federation/bridge.refuses":                        "Consul",

	// These libraries return errors without a type.
	"cmd/consul/command.flagHint": "flag",
	"gossip.joinError":            "memberlist",
	"internal/hclconf.DecodeBody": "encoding/json",
	"internal/hclconf.syntax":     "encoding/json",
	"model/dnszone.ParseDataIn":   "miekg/dns",
	"store.isUnused":              "raft",
	"store.Error":                 "raft",

	// These work with any wording.
	"cmd/consul/migrate/takeover.withOrigins": "any error; it replaces the paths of files",
	"httpapi/ui.errorLine":                    "any error; it looks for quoted names in the edited document",
	"internal/fault.Split":                    "errors.Join",
	"model/dnszone/zonefile.Locate":           "dnszone.SetError, which also formats the pattern",
}

// TestNoDecisionByErrorText checks that only the fallback and the listed functions match the text of an error.
func TestNoDecisionByErrorText(t *testing.T) {
	tr := load(t)
	constants := map[string]map[string]bool{}
	for _, f := range tr.files {
		if constants[f.pkg] == nil {
			constants[f.pkg] = map[string]bool{}
		}
		addConstants(constants[f.pkg], f.file)
	}
	unused := maps.Clone(textMatchers)
	product := slices.DeleteFunc(slices.Clone(tr.files), func(f source) bool {
		return f.test || topFolder(f.path) == "test" || f.path == oldPeersFile
	})
	passed := map[argument]bool{}
	for _, f := range product {
		addPassedTexts(passed, f.file)
	}
	for _, f := range product {
		for _, d := range f.file.Decls {
			name := f.pkg
			if fn, ok := d.(*ast.FuncDecl); ok {
				name += "." + fn.Name.Name
			}
			for _, n := range textMatches(d, constants[f.pkg], passed) {
				delete(unused, name)
				if textMatchers[name] == "" {
					t.Errorf("%s: %s depends on the text of an error; use errors.Is, with a fault.Reason if necessary", tr.at(n), name)
				}
			}
		}
	}
	for name := range unused {
		t.Errorf("%s matches no error text; remove it from textMatchers", name)
	}
}

func TestTextMatches(t *testing.T) {
	for code, want := range map[string]int{
		`if err.Error() == "Query not found" {}`:                              1,
		`if known != err.Error() {}`:                                          1,
		`if err.Error() != acl.ErrNoToken().Error() {}`:                       1,
		`if strings.Contains(p.Text, acl.ErrNoToken().Error()) {}`:            1,
		`if strings.Contains(strings.ToLower(err.Error()), "no") {}`:          1,
		`if strings.HasPrefix(fmt.Sprint(err), "no") {}`:                      1,
		`text := err.Error(); if strings.HasSuffix(text, known) {}`:           1,
		`if strings.Contains(reply.Error, "no") {}`:                           1,
		`if strings.Contains(status.Body, "no") {}`:                           1,
		`if pattern.MatchString(err.Error()) {}`:                              1,
		`switch err.Error() { case "no": }`:                                   1,
		`g(1, err.Error()) }; func g(n int, s string) { strings.Cut(s, "no")`: 1,
		`s := err.Error(); x.g(s) }; func (x T) g(s string) { _ = s == known`: 1,
		`g(err.Error(), name) }; func g(s, t string) { strings.Cut(t, "no")`:  0,
		`if errors.Is(err, fault.UnknownQuery) { log(err.Error()) }`:          0,
		`if err.Error() != logged || reply.Error != "" {}`:                    0,
		`if future.Error() != nil || strings.Contains(name, "no") {}`:         0,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", `package p; const known = "no"; func f() {`+code+`}`, 0)
		if err != nil {
			t.Fatal(err)
		}
		constants := map[string]bool{}
		addConstants(constants, file)
		passed, got := map[argument]bool{}, 0
		addPassedTexts(passed, file)
		for _, d := range file.Decls {
			got += len(textMatches(d, constants, passed))
		}
		if got != want {
			t.Errorf("textMatches(%s) found %d matches, want %d", code, got, want)
		}
	}
}

func addConstants(names map[string]bool, file *ast.File) {
	ast.Inspect(file, func(n ast.Node) bool {
		if g, ok := n.(*ast.GenDecl); ok && g.Tok == token.CONST {
			for _, spec := range g.Specs {
				for _, name := range spec.(*ast.ValueSpec).Names {
					names[name.Name] = true
				}
			}
		}
		return true
	})
}

// argument identifies a parameter by its position and the name of its function, in any package.
type argument struct {
	function string
	position int
}

// addPassedTexts adds the parameters to which a call in file passes the text of an error.
func addPassedTexts(passed map[argument]bool, file *ast.File) {
	var texts errorTexts
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.File, *ast.FuncDecl:
			texts = errorTexts{}
		case *ast.AssignStmt:
			texts.assign(n)
		case *ast.CallExpr:
			receiver, name := calledName(n)
			if id, ok := n.Fun.(*ast.Ident); ok {
				name = id.Name
			}
			isLibrary := isName(receiver, "strings") || isName(receiver, "errors")
			for i, arg := range n.Args {
				if texts.has(arg) && !isLibrary {
					passed[argument{name, i}] = true
				}
			}
		}
		return true
	})
}

// textMatches returns the expressions in decl that search the text of an error, or compare it with a fixed text. Comparing it with a
// variable is allowed, because that only detects a repeated error. The search follows a text through local variables, and into the
// function that gets it as an argument, but no further.
func textMatches(decl ast.Decl, constants map[string]bool, passed map[argument]bool) (found []ast.Node) {
	texts := errorTexts{}
	if fn, ok := decl.(*ast.FuncDecl); ok {
		var parameters []*ast.Ident
		for _, field := range fn.Type.Params.List {
			parameters = append(parameters, field.Names...)
		}
		for i, p := range parameters {
			texts[p.Name] = passed[argument{fn.Name.Name, i}]
		}
	}
	isFixed := func(e ast.Expr) bool {
		switch e := e.(type) {
		case *ast.BasicLit:
			return e.Kind == token.STRING && e.Value != `""`
		case *ast.Ident:
			return constants[e.Name]
		case *ast.BinaryExpr:
			return true
		case *ast.CallExpr:
			receiver, name := calledName(e)
			_, constructed := receiver.(*ast.CallExpr)
			return name == "Sprintf" || (name == "Error" && constructed)
		}
		return false
	}
	ast.Inspect(decl, func(n ast.Node) bool {
		matches := false
		switch n := n.(type) {
		case *ast.AssignStmt:
			texts.assign(n)
		case *ast.SwitchStmt:
			matches = texts.has(n.Tag)
		case *ast.BinaryExpr:
			if n.Op == token.EQL || n.Op == token.NEQ {
				matches = (texts.has(n.X) && isFixed(n.Y)) || (texts.has(n.Y) && isFixed(n.X)) ||
					(isErrorCall(n.X) && isFixed(n.X)) || (isErrorCall(n.Y) && isFixed(n.Y))
			}
		case *ast.CallExpr:
			matches = isSearch(n) && slices.ContainsFunc(n.Args, texts.has)
		}
		if matches {
			found = append(found, n)
		}
		return true
	})
	return found
}

// errorTexts is the set of local variables that hold the text of an error.
type errorTexts map[string]bool

// assign adds the variables that get the text of an error in s.
func (texts errorTexts) assign(s *ast.AssignStmt) {
	for i, value := range s.Rhs {
		if id, ok := s.Lhs[i].(*ast.Ident); ok && texts.has(value) {
			texts[id.Name] = true
		}
	}
}

// has reports whether e is the text of an error. That includes the body of a failed HTTP request, by convention called status.
func (texts errorTexts) has(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Ident:
		return texts[e.Name]
	case *ast.SelectorExpr:
		isBody := e.Sel.Name == "Body" || e.Sel.Name == "Text"
		return e.Sel.Name == "Error" || (isBody && isName(e.X, "status"))
	case *ast.CallExpr:
		receiver, name := calledName(e)
		if isName(receiver, "fmt") && strings.HasPrefix(name, "Sprint") {
			return slices.ContainsFunc(e.Args, func(arg ast.Expr) bool { return isName(arg, "err") })
		}
		return isErrorCall(e) || (isName(receiver, "strings") && !isSearch(e) && slices.ContainsFunc(e.Args, texts.has))
	}
	return false
}

func isErrorCall(e ast.Expr) bool {
	call, ok := e.(*ast.CallExpr)
	if !ok {
		return false
	}
	_, name := calledName(call)
	return name == "Error" && len(call.Args) == 0
}

// isSearch reports whether call looks for a pattern in a string.
func isSearch(call *ast.CallExpr) bool {
	receiver, name := calledName(call)
	prefixes := []string{"MatchString", "FindString", "FindAllString"}
	if isName(receiver, "strings") {
		prefixes = []string{"Contains", "Has", "Cut", "Index", "LastIndex", "EqualFold"}
	}
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// calledName returns x and "f" for the call x.f(), and nil and "" for other calls.
func calledName(call *ast.CallExpr) (ast.Expr, string) {
	if sel, ok := call.Fun.(*ast.SelectorExpr); ok {
		return sel.X, sel.Sel.Name
	}
	return nil, ""
}
