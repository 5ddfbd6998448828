// Package printed finds messages in source code.
package printed

import (
	"go/ast"
	"go/token"
	"regexp"
	"strconv"
	"strings"
)

// Hole stands for a value in the text of a message.
const Hole = "\x00"

var (
	formatVerb = regexp.MustCompile(`%[-+# 0]*(\[\d+\])?(\*|\d*)(\.(\*|\d*))?(\[\d+\])?[a-zA-Z%]`)
	verbIndex  = regexp.MustCompile(`\[(\d+)\]`)
)

// Template returns the text of a concatenation, with a Hole for each operand that is not a literal. If there are args, it also
// takes the text as their format. Numbers need no quotes, so they appear as 0.
func Template(e ast.Expr, args []ast.Expr) (text string, values []ast.Expr) {
	next := 0
	fill := func(verb string) string {
		if verb == "%%" {
			return "%"
		}
		next += strings.Count(verb, "*")
		if m := verbIndex.FindStringSubmatch(verb); m != nil {
			index, _ := strconv.Atoi(m[1]) // the pattern has only digits
			next = index - 1
		}
		if next++; next > len(args) || strings.HasSuffix(verb, "d") {
			return "0"
		}
		values = append(values, args[next-1])
		return Hole
	}
	for _, part := range operands(e) {
		if literal, ok := part.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			s, _ := strconv.Unquote(literal.Value) // the parser has checked it
			text += formatVerb.ReplaceAllStringFunc(strings.ReplaceAll(s, Hole, ""), fill)
		} else {
			text, values = text+Hole, append(values, part)
		}
	}
	return text, values
}

func operands(e ast.Expr) []ast.Expr {
	if sum, ok := e.(*ast.BinaryExpr); ok && sum.Op == token.ADD {
		return append(operands(sum.X), operands(sum.Y)...)
	}
	return []ast.Expr{e}
}

// Texts calls visit for each string literal and each concatenation below root, with a Hole for each value.
func Texts(root ast.Node, visit func(at token.Pos, text string)) {
	ast.Inspect(root, func(n ast.Node) bool {
		e, ok := n.(ast.Expr)
		if !ok {
			return true
		}
		parts := operands(e)
		if _, literal := e.(*ast.BasicLit); !literal && len(parts) == 1 {
			return true
		}
		const maxVerbs = 32
		text, _ := Template(e, make([]ast.Expr, maxVerbs))
		visit(e.Pos(), text)
		for _, part := range parts {
			if _, literal := part.(*ast.BasicLit); !literal {
				Texts(part, visit)
			}
		}
		return false
	})
}
