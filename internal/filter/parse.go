package filter

import (
	"regexp"
	"strings"

	"github.com/hashicorp/go-bexpr/grammar"
)

// literal matches a string literal, and the operator that makes it a value if there is one. The grammar has no \" escape, so a
// literal ends at the next quote. A double-quoted literal that is neither a value nor an index is a selector: a JSON pointer.
var literal = regexp.MustCompile(
	`([=!]=\s*|\s(?:contains|matches)\s+)?` + "(`[^`]*`|\"[^\"]*\")" + `(\s+(?:not\s+)?in\s)?`)

// parse returns the syntax tree of an expression.
func parse(expr string) (grammar.Expression, error) {
	tree, err := grammar.Parse("", []byte(literal.ReplaceAllStringFunc(expr, keepSlash)), grammar.MaxExpressions(maxSteps))
	if err != nil {
		return nil, err
	}
	return tree.(grammar.Expression), nil
}

// keepSlash takes a match of literal, and puts a value such as "/a~1b" into backquotes. go-bexpr would read that value as a JSON
// pointer, and compare with a/b. The length stays the same, so the positions in a syntax error still fit the user's text.
func keepSlash(match string) string {
	parts := literal.FindStringSubmatch(match)
	before, text, after := parts[1], parts[2], parts[3]
	isValue := before != "" || after != ""
	// Backquotes would change the meaning of these characters, and go-bexpr takes no text with one of them for a pointer.
	needsQuotes := strings.ContainsAny(text, "\\`\r\n")
	if !isValue || !strings.HasPrefix(text, `"/`) || needsQuotes {
		return match
	}
	return before + strings.ReplaceAll(text, `"`, "`") + after
}
