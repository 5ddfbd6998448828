package command

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Manual is the name of the command that writes the manual. Only packagers use it, so the
// list of commands omits it.
const Manual = "manual"

// ManualCommand returns the command that generates shell completion scripts and a manual page for
// each command in the set.
func (a *App) ManualCommand(set func() Set, version string) *Command {
	c := a.New("consul "+Manual+" DIRECTORY", "Writes manual pages and completions",
		"Writes a manual page (section 1) for each command, generated from its help, and\ncompletion scripts for bash, "+
			"zsh and fish into a directory.")
	c.Do = func(args []string) error {
		if len(args) != 1 {
			return c.UsageError("One directory must be specified.")
		}
		files := completions()
		for name, make := range set() {
			page := "consul-" + strings.ReplaceAll(name, " ", "-")
			files[filepath.Join("man1", page+".1")] = make(a).manPage(page, version)
		}
		files[filepath.Join("man1", "consul.1")] = set().overview(a, version)
		for _, name := range slices.Sorted(maps.Keys(files)) {
			path := filepath.Join(args[0], name)
			err := os.MkdirAll(filepath.Dir(path), 0o755) // world-readable
			if err == nil {
				err = os.WriteFile(path, []byte(files[name]), 0o644)
			}
			if err != nil {
				return Failure("Error writing the manual: %s", err)
			}
		}
		return nil
	}
	return c
}

// manPage returns the help as a manual page.
func (c *Command) manPage(page, version string) string {
	var b strings.Builder
	manHead(&b, page, version, c.synopsis)
	fmt.Fprintf(&b, ".SH SYNOPSIS\n.nf\n%s\n.fi\n.SH DESCRIPTION\n.nf\n%s\n.fi\n", roff(c.usage), roff(strings.TrimSpace(c.about)))
	if own, common := c.flagGroups(); c.listFlags {
		for _, group := range []struct {
			title string
			flags []string
		}{{"OPTIONS", manFlags(own)}, {"HTTP API OPTIONS", manFlags(common)}} {
			if len(group.flags) > 0 {
				fmt.Fprintf(&b, ".SH %s\n%s", group.title, strings.Join(group.flags, ""))
			}
		}
	}
	fmt.Fprintf(&b, ".SH SEE ALSO\n.BR consul (1)\n")
	return b.String()
}

func manFlags(flags []*flag.Flag) (out []string) {
	for _, f := range flags {
		value := "=<value>"
		if isSwitch(f) {
			value = ""
		}
		out = append(out, fmt.Sprintf(".TP\n.B \\-%s%s\n%s\n", roff(f.Name), value, roff(f.Usage)))
	}
	return out
}

// overview returns the manual page consul(1), which lists all commands.
func (s Set) overview(a *App, version string) string {
	var b strings.Builder
	manHead(&b, "consul", version, "finds services by DNS and HTTP")
	b.WriteString(".SH SYNOPSIS\n.nf\nconsul [\\-\\-version] [\\-\\-help] <command> [<args>]\n.fi\n.SH COMMANDS\n")
	for _, name := range slices.Sorted(maps.Keys(s)) {
		if !slices.Contains(hiddenCommands, name) {
			fmt.Fprintf(&b, ".TP\n.BR consul\\-%s (1)\n%s\n", roff(strings.ReplaceAll(name, " ", "-")), roff(s[name](a).synopsis))
		}
	}
	return b.String()
}

func manHead(b *strings.Builder, page, version, about string) {
	fmt.Fprintf(b, ".TH %q 1 \"\" %q\n.SH NAME\n%s \\- %s\n", strings.ToUpper(page), "consul "+version, roff(page), roff(about))
}

// roff escapes text, so that no line is a roff request.
func roff(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`).Replace(text)
	lines := strings.Split(text, "\n")
	for i, l := range lines {
		if strings.HasPrefix(l, ".") || strings.HasPrefix(l, "'") {
			lines[i] = `\&` + l
		}
	}
	return strings.Join(lines, "\n")
}

// completions returns the shell completion scripts, keyed by file name. The scripts run the consul
// binary to get suggestions.
func completions() map[string]string {
	return map[string]string{
		filepath.Join("bash-completion", "completions", "consul"): "complete -C consul consul\n",
		filepath.Join("zsh", "site-functions",
			"_consul"): "#compdef consul\nautoload -U +X bashcompinit && bashcompinit\ncomplete -o nospace -C consul consul\n",
		filepath.Join("fish", "vendor_completions.d", "consul.fish"): `function __complete_consul
    set -lx COMP_LINE (commandline -cp)
    test -z (commandline -ct)
    and set COMP_LINE "$COMP_LINE "
    consul
end
complete -f -c consul -a "(__complete_consul)"
`,
	}
}
