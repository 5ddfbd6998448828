package command

import (
	"math"
	"strings"
)

// AllVerbatim is the value of Command.Verbatim for a command whose arguments belong to another program.
const AllVerbatim = math.MaxInt

// parse parses the flags, including those that follow an argument, and returns the arguments.
// After the first argument, a word is a flag only if the command defines a flag of that name, because data such as "-all" may begin with a
// hyphen too. Everything after a leading "--" is an argument.
func (c *Command) parse(words []string) (args []string, _ error) {
	for len(words) > 0 {
		if err := c.Flags.Parse(words); err != nil {
			return nil, err
		}
		read := len(words) - c.Flags.NArg()
		ended := read > 0 && words[read-1] == "--"
		words = c.Flags.Args()
		for len(words) > 0 && (ended || len(args) < c.Verbatim || !c.isFlag(words[0])) {
			args, words = append(args, words[0]), words[1:]
		}
	}
	return args, nil
}

func (c *Command) isFlag(word string) bool {
	name, hyphen := strings.CutPrefix(word, "-")
	name, _, _ = strings.Cut(strings.TrimPrefix(name, "-"), "=")
	if strings.HasPrefix(strings.ToLower(name), "dry") { // a mistyped dry run must fail, and not become the data of a real write
		name = "dry-run"
	}
	if name == "json" { // it gets the hint of an unknown flag
		name = "format"
	}
	return hyphen && c.Flags.Lookup(name) != nil
}
