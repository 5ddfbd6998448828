package shape

import (
	"regexp/syntax"
	"strings"
	"unicode/utf8"

	"consul.internal/internal/fault"
)

const (
	// maxProgram limits the total size of regular expressions after repetitions such as x{100} are expanded.
	maxProgram = 32 << 10
	// classSize is how much a large class counts toward maxProgram before it is parsed; see largeClasses.
	classSize = 512
	// runesPerUnit is how many bounds of a class's ranges count as one character. The compiler may copy them for each repetition.
	runesPerUnit = 64
	// groupsPerCopy is the number of capturing groups that double a program's size. While a program runs, each of its
	// instructions may hold the positions of all groups.
	groupsPerCopy = 64
)

// Regexp returns an error if a regular expression is too large to compile. It leaves syntax errors to the compiler.
func Regexp(expr string) error { return new(Regexps).Add(expr) }

// Regexps is like Regexp for expressions that share the limit.
type Regexps struct{ size int64 }

// Add returns an error if expr and the earlier expressions are too large together.
func (r *Regexps) Add(expr string) error {
	r.size += classSize * int64(largeClasses(expr))
	size := int64(len(expr))
	if r.size+size <= maxProgram { // otherwise even parsing costs too much
		instructions, groups := Program(expr)
		size = int64(instructions) + int64(instructions)*int64(groups)/groupsPerCopy
	}
	if r.size += size; r.size > maxProgram {
		return fault.Newf(fault.Invalid, "the regular expression is longer than %d characters with its repetitions expanded; "+
			"simplify it, and write groups as (?:...)", maxProgram)
	}
	return nil
}

// largeClasses counts the classes that may be slow to parse. A class such as \pL is a table of hundreds of ranges. Under the flag i,
// the parser goes through each character of a range, which may end far beyond ASCII.
func largeClasses(expr string) int {
	n := strings.Count(expr, `\p`) + strings.Count(expr, `\P`)
	if !ignoresCase(expr) {
		return n
	}
	for _, end := range strings.Split(expr, "-")[1:] {
		if strings.HasPrefix(end, `\x{`) || (end != "" && end[0] >= utf8.RuneSelf) {
			n++
		}
	}
	return n
}

// ignoresCase reports whether expr may set the flag i.
func ignoresCase(expr string) bool {
	for _, group := range strings.Split(expr, "(?")[1:] {
		if strings.HasPrefix(strings.TrimLeft(group, "msU"), "i") {
			return true
		}
	}
	return false
}

// Program estimates the instructions that a regular expression compiles to, and counts its capturing groups. A match takes at most
// one step for each instruction and each byte of the text.
func Program(expr string) (instructions, groups int) {
	re, err := syntax.Parse(expr, syntax.Perl)
	if err != nil {
		return len(expr), 0
	}
	return max(len(expr), writtenOut(re)), re.MaxCap()
}

// writtenOut returns the size of re after repetitions such as x{100} are expanded. The result cannot overflow: the parser limits
// nested counts to a product of 1,000.
func writtenOut(re *syntax.Regexp) int {
	size := 1 + len(re.Rune)/runesPerUnit
	if re.Op == syntax.OpLiteral {
		size = len(re.Rune)
	}
	for _, sub := range re.Sub {
		size += writtenOut(sub)
	}
	if re.Op == syntax.OpRepeat {
		size *= max(re.Min, re.Max, 1)
	}
	return size
}
