package fault

import (
	"fmt"
	"strings"
)

// MaxListed is the number of errors that a reply lists. More would not help, and one request can
// contain thousands of mistakes.
const MaxListed = 20

// List returns an error in Consul's multi-error format. The message includes up to MaxListed lines. total is the number of errors,
// which may exceed len(lines).
func List(kind Kind, total int, lines []string) error {
	noun, more := "errors", ""
	if total == 1 {
		noun = "error"
	}
	if lines = lines[:min(len(lines), MaxListed)]; total > len(lines) {
		more = fmt.Sprintf("and %d more\n", total-len(lines))
	}
	return Newf(kind, "%d %s occurred:\n\t* %s\n%s\n", total, noun, strings.Join(lines, "\n\t* "), more)
}
