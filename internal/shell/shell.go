// Package shell quotes words for printed commands.
//
// Operators paste the commands of remedies and errors into a shell, often as root, and other people choose the names in them.
// test/arch checks that each value in such a command passes through this package.
package shell

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Word returns text in a form that a shell reads as one word. Use it for the value of a flag. Ordinary names stay as they are.
func Word(text string) string {
	switch {
	case text != "" && !strings.ContainsFunc(text, isSpecial):
		return text
	case utf8.ValidString(text) && !strings.ContainsFunc(text, isInvisible):
		return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
	}
	// A terminal acts on a pasted control character even between quotes. A shell without $'...' reads a wrong name here, but
	// still runs nothing, because no quote remains inside.
	var b strings.Builder
	for _, c := range []byte(text) {
		if c < ' ' || c > '~' || c == '\'' || c == '\\' {
			fmt.Fprintf(&b, `\%03o`, c)
		} else {
			b.WriteByte(c)
		}
	}
	return "$'" + b.String() + "'"
}

// Args returns the arguments that follow a command's flags, each as a Word. It puts "--" before them if one would look like a flag.
// Pass all arguments in one call.
func Args(args ...string) string {
	var words []string
	if slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		words = append(words, "--")
	}
	for _, arg := range args {
		words = append(words, Word(arg))
	}
	return strings.Join(words, " ")
}

// Command is a program and its arguments, as a list of words.
type Command []string

// String returns the line that a shell splits into these words. Of a word such as -flag=value, it quotes only the value.
func (c Command) String() string {
	words := make([]string, len(c))
	for i, word := range c {
		if flag, value, ok := strings.Cut(word, "="); ok && strings.HasPrefix(flag, "-") {
			words[i] = Word(flag) + "=" + Word(value)
		} else {
			words[i] = Word(word)
		}
	}
	return strings.Join(words, " ")
}

func isSpecial(r rune) bool {
	return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("@%_+:,./-", r)
}

func isInvisible(r rune) bool { return !unicode.IsPrint(r) }
