package condition

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"consul.internal/internal/shell"
)

// Remedy says what to do. Its text and the words of its commands may contain placeholders such as {NAME}. Values replace them only
// when the remedy is printed, so a value is never read as a placeholder or as more than one word.
type Remedy struct {
	text     string // has "%s" for each command
	commands []shell.Command
	values   map[string]string // by placeholder
	names    []string          // if set, each command with {NAME} is repeated for each of them
}

type cmd = shell.Command

func do(text string, commands ...shell.Command) Remedy { return Remedy{text: text, commands: commands} }

var placeholder = regexp.MustCompile(`\{[A-Z]+\}`)

// fill replaces the placeholders in text. One without a value becomes its name.
func (r Remedy) fill(text string) string {
	return placeholder.ReplaceAllStringFunc(text, func(name string) string {
		if value, ok := r.values[name]; ok {
			return value
		}
		return strings.Trim(name, "{}")
	})
}

// Commands returns the commands with their values. An empty -datacenter is left out, and "--" precedes an argument that would look
// like a flag.
func (r Remedy) Commands() []shell.Command {
	all := make([]shell.Command, len(r.commands))
	for i, declared := range r.commands {
		for _, word := range declared {
			filled := r.fill(word)
			if strings.HasPrefix(filled, "-") && !strings.HasPrefix(word, "-") && !slices.Contains(all[i], "--") {
				all[i] = append(all[i], "--")
			}
			if word != "-datacenter={DATACENTER}" || filled != "-datacenter=" {
				all[i] = append(all[i], filled)
			}
		}
	}
	return all
}

func (r Remedy) String() string { return r.join(r.fill, r.commands, r.line) }

// line returns a declared command with its values, once for each of r.names if it takes a name.
func (r Remedy) line(declared shell.Command) string {
	one := Remedy{commands: []shell.Command{declared}, values: map[string]string{}}
	maps.Copy(one.values, r.values)
	if len(r.names) == 0 || !slices.Contains(declared, "{NAME}") {
		return one.Commands()[0].String()
	}
	lines := make([]string, len(r.names))
	for i, name := range r.names {
		one.values["{NAME}"] = name
		lines[i] = one.Commands()[0].String()
	}
	return strings.Join(lines, " && ")
}

func (r Remedy) placeholders() []string {
	return placeholder.FindAllString(r.join(strings.Clone, r.commands, shell.Command.String), -1)
}

// join puts the commands into the text.
func (r Remedy) join(text func(string) string, commands []shell.Command, command func(shell.Command) string) string {
	var b strings.Builder
	for i, part := range strings.Split(r.text, "%s") {
		b.WriteString(text(part))
		if i < len(commands) {
			b.WriteString(command(commands[i]))
		}
	}
	return b.String()
}
