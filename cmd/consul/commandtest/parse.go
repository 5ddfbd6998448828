package commandtest

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"consul.internal/cmd/consul/command"
)

// ErrArguments is the error of Parse for arguments to a command whose usage shows none.
var ErrArguments = errors.New("the command takes no arguments")

// placeholder matches a value that stands for another, such as NODE, {NODE}, <node> or $NODE.
var placeholder = regexp.MustCompile(`^[A-Z]+$|[A-Z]{2}|<.+>|\$|\.\.\.`)

// Parse gives the words after "consul" to the real command line, but runs no command. It checks the command's name, its flags, their
// values and the rules for combining them. It cannot check what a command's handler checks, such as the number of arguments.
func Parse(set command.Set, words ...string) error {
	if slices.ContainsFunc(words, func(word string) bool { return strings.Contains(word, "-autocomplete-") }) {
		return errors.New("the command line itself would change the shell's profile")
	}
	var wrongArguments error
	inert := command.Set{}
	for name, build := range set {
		inert[name] = func(a *command.App) *command.Command {
			c := build(a)
			c.Raw = func(words []string) int {
				c.Raw = nil
				c.Do = func(args []string) error {
					wrongArguments = checkArguments(c, name, words, args)
					return nil
				}
				c.Flags.VisitAll(acceptPlaceholders)
				return c.Run(words)
			}
			return c
		}
	}
	var errs bytes.Buffer
	if code := inert.Run(&command.App{Out: io.Discard, Err: &errs}, "version", words); code != 0 {
		paragraphs := strings.Split(strings.TrimSpace(errs.String()), "\n\n") // the list of commands may come first
		return errors.New(strings.TrimSpace(paragraphs[len(paragraphs)-1]))
	}
	return wrongArguments
}

func checkArguments(c *command.Command, name string, words, args []string) error {
	if len(args) == 0 {
		return nil
	}
	usage, _, _ := strings.Cut(c.Help(), "\n\n")
	if strings.Contains(usage, "<subcommand>") {
		if placeholder.MatchString(args[0]) {
			return nil // the subcommand, and so its flags, are unknown
		}
		return fmt.Errorf("consul %s has no subcommand %q", name, args[0])
	}
	if end := slices.Index(words, "--"); end >= 0 {
		words = words[:end]
	}
	for _, arg := range args[min(c.Verbatim, len(args)):] {
		if len(arg) > 1 && arg[0] == '-' && slices.Contains(words, arg) {
			return fmt.Errorf("consul %s has no flag %s", name, arg)
		}
	}
	if strings.TrimSuffix(usage, " [options]") == "Usage: consul "+name {
		return fmt.Errorf("%w, but gets %q", ErrArguments, args)
	}
	return nil
}

func acceptPlaceholders(f *flag.Flag) {
	if b, ok := f.Value.(interface{ IsBoolFlag() bool }); !ok || !b.IsBoolFlag() {
		f.Value = sampled{f.Value}
	}
}

// sampled is a flag's value that replaces a placeholder with a sample of its type.
type sampled struct{ flag.Value }

func (s sampled) Set(text string) error {
	if placeholder.MatchString(text) {
		for _, sample := range []string{"1", "1h", "a=b", "192.0.2.1", "json"} {
			if s.Value.Set(sample) == nil {
				return nil
			}
		}
	}
	return s.Value.Set(text)
}
