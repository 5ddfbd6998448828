package acl

import (
	"fmt"
	"strings"

	"consul.internal/cmd/consul/command"
	"consul.internal/internal/hclconf"
)

// outputFormat is the -format flag, which selects how results are printed.
type outputFormat struct {
	c    *command.Command
	name *string
}

func formatFlag(c *command.Command) outputFormat {
	return outputFormat{c, c.Flags.String("format", "pretty", "Output format: pretty or json.")}
}

// print prints v as JSON, or calls text to print it.
func (f outputFormat) print(v any, text func()) error {
	switch *f.name {
	case "json":
		return f.c.JSON(v, "    ")
	case "pretty":
		text()
		return nil
	}
	return command.Failure("Invalid format %q: use pretty or json", *f.name)
}

// printSecret is like print, for a value that can contain a secret.
func (f outputFormat) printSecret(v any, text func()) error {
	f.c.ProtectOutput()
	return f.print(v, text)
}

// readValue returns the value of a flag: v itself, the content of the file for @FILE, or
// standard input for "-".
func readValue(c *command.Command, v string) (string, error) {
	switch name, file := strings.CutPrefix(v, "@"); {
	case file:
		text, err := hclconf.ReadFile(name)
		if err != nil {
			return "", fmt.Errorf("Failed to read file: %w", err)
		}
		return string(text), nil
	case v == "-":
		text, err := hclconf.Read("stdin", c.In)
		if err != nil {
			return "", fmt.Errorf("Failed to read stdin: %w", err)
		}
		return string(text), nil
	}
	text, err := hclconf.Text("the flag's value", []byte(v)) // the shell may have read v from a file
	return string(text), err
}

// readRules reads a policy's rules with readValue. It warns if the file or standard input is empty.
func readRules(c *command.Command, v string) (string, error) {
	rules, err := readValue(c, v)
	if err == nil && strings.TrimSpace(rules) == "" && strings.TrimSpace(v) != "" {
		c.Fail("Warning: -rules=%s is empty, so the policy allows and denies nothing", v)
	}
	return rules, err
}

// idByPrefix returns the only ID in all that begins with prefix. An ID that equals prefix
// is preferred.
func idByPrefix[T any](what, prefix string, all []T, id func(T) string) (string, error) {
	var found []string
	for _, v := range all {
		if id(v) == prefix {
			return prefix, nil
		}
		if strings.HasPrefix(id(v), prefix) {
			found = append(found, id(v))
		}
	}
	switch len(found) {
	case 0:
		return "", fmt.Errorf("No such %s ID with prefix: %s", what, prefix)
	case 1:
		return found[0], nil
	}
	return "", fmt.Errorf("%d %s IDs begin with %s: type more characters to make the prefix unique", len(found), what, prefix)
}
