package command

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"strings"
)

// List is the value of a flag that may be repeated.
type List []string

func (l *List) String() string     { return strings.Join(*l, ",") }
func (l *List) Set(s string) error { *l = append(*l, s); return nil }

// Map is the value of a repeated flag of the form key=value.
type Map map[string]string

func (m *Map) String() string { return "" }

// Set parses a key=value pair and adds it to m.
func (m *Map) Set(s string) error {
	k, v, ok := strings.Cut(s, "=")
	if !ok || k == "" {
		return fmt.Errorf("the flag takes key=value, not %q", s)
	}
	if other, double := (*m)[k]; double && other != v {
		return fmt.Errorf("the key %s is given twice, with the values %q and %q: keep one", k, other, v)
	}
	if *m == nil {
		*m = Map{}
	}
	(*m)[k] = v
	return nil
}

// FileHint returns an error message suffix that suggests the @FILE syntax if arg, which is meant to
// be literal text, looks like a file name. Otherwise it returns "".
func FileHint(arg string) string {
	if info, err := os.Stat(arg); err == nil && info.Mode().IsRegular() {
		return fmt.Sprintf(" (%s is a file: write @%s for its content)", arg, arg)
	}
	if arg == "" || strings.HasPrefix(arg, "@") || strings.ContainsAny(arg, " \t\n{}[]\"=") || !strings.ContainsAny(arg, "./") {
		return ""
	}
	return " (write @FILE for the content of a file)"
}

// JSONFormat registers the -format flag. The returned bool is set to true by -format=json.
func (c *Command) JSONFormat() *bool {
	asJSON := new(bool)
	c.Flags.Func("format", "Output format: pretty (the default) or json.", func(s string) error {
		if *asJSON = s == "json"; !*asJSON && s != "pretty" {
			return errors.New("unknown output format: use pretty or json")
		}
		return nil
	})
	return asJSON
}

// WithResult registers the -format flag for a command that calls Result, and returns c.
func (c *Command) WithResult() *Command {
	c.asJSON = c.JSONFormat()
	return c
}

// WantsJSON reports whether Result prints its value.
func (c *Command) WantsJSON() bool { return c.asJSON != nil && *c.asJSON }

// Result prints v under -format=json, and then discards the command's standard output. The command goes on as usual, so its
// warnings and its exit code are the same in both formats.
func (c *Command) Result(v any) {
	if !c.WantsJSON() {
		return
	}
	if list := reflect.ValueOf(v); list.Kind() == reflect.Slice && list.IsNil() {
		v = []struct{}{} // jq cannot iterate over null
	}
	c.resultErr = c.JSON(v, "  ")
	c.App = &App{In: c.In, Out: io.Discard, Err: c.Err}
}

// JSON prints a value as indented JSON.
func (c *Command) JSON(v any, indent string) error {
	out, err := json.MarshalIndent(v, "", indent)
	if err != nil {
		return Failure("Error formatting the command's output: %s", err)
	}
	c.Say("%s", Lines(out))
	return nil
}

// ByteSize formats n bytes in human-readable form, using powers of 1024.
func ByteSize[N int | int64 | uint64](n N) string {
	if n < 1<<10 {
		return fmt.Sprintf("%dB", n)
	}
	v, units := float64(n)/(1<<10), "KMGTPE"
	for v >= 1<<10 {
		v, units = v/(1<<10), units[1:]
	}
	return fmt.Sprintf("%.1f%cB", v, units[0])
}
