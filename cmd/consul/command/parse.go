package command

import (
	"flag"
	"fmt"
	"math"
	"slices"
	"strings"

	"consul.internal/internal/hclconf"
)

// AllVerbatim is the value of Command.Verbatim for a command whose arguments belong to another program.
const AllVerbatim = math.MaxInt

// Parse parses the flags, including those that follow an argument, and returns the arguments. It prints an error with the usage line
// before it returns it. Run calls Parse, unless the command is Raw.
//
// After an argument, a word is a flag only if the command defines a flag of that name, because data such as "-all" may begin with a
// hyphen too. Everything after "--" is an argument. A last "--" after an argument is itself data: if an unset shell variable has
// followed it, the command must not run with one argument less.
func (c *Command) Parse(words []string) (args []string, err error) {
	c.given = map[string][]string{}
	for afterArgument := false; len(words) > 0; {
		word := words[0]
		switch {
		case afterArgument && (len(args) < c.Verbatim || (word == "--" && len(words) == 1)):
		case word == "--":
			return append(args, words[1:]...), nil
		case c.isFlag(word) || (!afterArgument && len(word) > 1 && word[0] == '-'):
			if words, err = c.parseFlag(words); err != nil {
				return nil, err
			}
			afterArgument = false
			continue
		case len(args) >= c.Verbatim:
			name, _, _ := strings.Cut(word, "=") // the value may be a secret
			if near := c.mistypedFlag(word); near != "" {
				return nil, c.refuse("the argument %s looks like the flag -%s: correct it, or put it after -- if it is data", name, near)
			}
			if isUsualLimit(word) {
				return nil, c.refuse("this command has no flag %s: leave it out, or put it after -- if it is data", name)
			}
		}
		args, words, afterArgument = append(args, word), words[1:], true
	}
	return args, nil
}

// parseFlag parses the flag in words[0] with its value, and returns the remaining words.
func (c *Command) parseFlag(words []string) (rest []string, _ error) {
	name, value, joined := splitFlag(words[0])
	length := 1
	if f := c.Flags.Lookup(name); f != nil && !isSwitch(f) && !joined && len(words) > 1 {
		value, length = words[1], 2
		next, _, hasValue := splitFlag(value)
		if strings.HasPrefix(value, "-") && (c.flagSpelled(next) != "" || (hasValue && c.mistypedFlag(value) != "")) { // -reason $UNSET -dry-run
			return nil, c.refuse("-%[1]s has no value, because the flag -%[2]s follows it: give it a value, or join the two with =", name, next)
		}
	}
	c.given[name] = append(c.given[name], value)
	return words[length:], c.Flags.Parse(words[:length])
}

// refuse prints an error in the same way as the flag package, and returns it.
func (c *Command) refuse(format string, args ...any) error {
	c.Fail(format, args...)
	c.Flags.Usage()
	return fmt.Errorf(format, args...)
}

// splitFlag splits -name=value or --name=value. joined reports whether the word contains a value.
func splitFlag(word string) (name, value string, joined bool) {
	return strings.Cut(strings.TrimPrefix(strings.TrimPrefix(word, "-"), "-"), "=")
}

func (c *Command) isFlag(word string) bool {
	name, _, _ := splitFlag(word)
	if name == "json" { // it gets the hint of an unknown flag
		name = "format"
	}
	return strings.HasPrefix(word, "-") && c.Flags.Lookup(name) != nil
}

// plainName returns a flag's name in lower case, without hyphens and underscores.
func plainName(name string) string {
	return strings.ReplaceAll(strings.ReplaceAll(strings.ToLower(name), "-", ""), "_", "")
}

// flagSpelled returns the flag that has this name apart from case, hyphens and underscores, or "".
func (c *Command) flagSpelled(name string) (found string) {
	c.Flags.VisitAll(func(f *flag.Flag) {
		if plainName(f.Name) == plainName(name) {
			found = f.Name
		}
	})
	return found
}

// mistypedFlag returns the flag that an argument was probably meant to be, or "". A flag that is copied from a web page may begin
// with a dash in place of the hyphen.
func (c *Command) mistypedFlag(word string) (found string) {
	rest := strings.TrimLeft(word, "-–—")
	if rest == word {
		return ""
	}
	name, _, joined := strings.Cut(strings.ToLower(rest), "=")
	found = c.flagSpelled(name)
	c.Flags.VisitAll(func(f *flag.Flag) {
		shortened := strings.HasPrefix(f.Name, name+"-") && (joined || 2*len(name) > len(f.Name)) // -only for -only-in
		usual := (f.Name == "datacenter" && name == "dc") || (f.Name == "dry-run" && strings.HasPrefix(name, "dry"))
		if found == "" && (shortened || usual || isTypo(plainName(name), plainName(f.Name))) {
			found = f.Name
		}
	})
	return found
}

// isUsualLimit reports whether a word is a flag that limits so many commands that users expect it of all.
func isUsualLimit(word string) bool {
	name, _, _ := splitFlag(word)
	return strings.HasPrefix(word, "-") && slices.Contains([]string{"datacenter", "dc", "dryrun"}, plainName(name))
}

// isTypo reports whether a is close to b. Short names may differ only in one letter or one swap, because two edits would turn
// "data" into "meta".
func isTypo(a, b string) bool {
	const short = 4
	switch length := min(len(a), len(b)); {
	case length < 2:
		return false
	case length > short:
		return hclconf.Nearest(a, []string{b}) != ""
	}
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return max(len(a), len(b)) <= 1 || (len(a) == 2 && b == a[1:]+a[:1])
}
