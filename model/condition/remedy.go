package condition

import (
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

func (r Remedy) String() string { return r.join(r.fill, r.Commands(), shell.Command.String) }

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
