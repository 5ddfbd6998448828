package main

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"consul.internal/cmd/consul/command"
	"consul.internal/configs"
)

var writeReference = flag.Bool("write", false, "write the reference pages in docs/reference instead of comparing them")

// TestReference compares the pages in docs/reference with the code.
func TestReference(t *testing.T) {
	for name, text := range map[string]string{"commands.md": commandsPage(t), "configuration.md": configurationPage()} {
		path := filepath.Join("..", "..", "docs", "reference", name)
		if *writeReference {
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
			continue
		}
		was, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if string(was) != text {
			t.Errorf("docs/reference/%s is out of date (run make docs): %s", name, firstDifference(string(was), text))
		}
	}
}

func firstDifference(was, now string) string {
	old, fresh := strings.Split(was, "\n"), strings.Split(now, "\n")
	for i := range min(len(old), len(fresh)) {
		if old[i] != fresh[i] {
			return fmt.Sprintf("line %d is\n%s\nand should be\n%s", i+1, old[i], fresh[i])
		}
	}
	return fmt.Sprintf("it has %d lines and should have %d", len(old), len(fresh))
}

const madeBy = "<!-- Written by make docs. -->\n"

// commandsPage returns the page with the help of every command. It lists the flags of all
// commands that call an agent once.
func commandsPage(t *testing.T) string {
	var body strings.Builder
	_, typical, _ := execute(t, "kv", "get", "-h") // has the options that most commands share
	_, common, _ := strings.Cut(typical, "\n\nHTTP API Options\n")
	common = strings.TrimSpace(common)
	for _, name := range slices.Sorted(maps.Keys(commands())) {
		if name == command.Manual {
			continue
		}
		_, out, errs := execute(t, append(strings.Fields(name), "-h")...)
		help := strings.TrimSpace(out)
		if !strings.HasPrefix(help, "Usage: consul "+name) || errs != "" {
			t.Errorf("consul %s -h printed %q and the errors %q, want only its usage", name, out, errs)
		}
		if about, flags, asks := strings.Cut(help, "\n\nHTTP API Options\n"); asks {
			help = strings.TrimSpace(about) + "\n\nHTTP API Options: see above"
			if !strings.Contains(flags, "-stale") {
				help += ", without -datacenter and -stale"
			}
			if _, subcommands, ok := strings.Cut(flags, "\nSubcommands:"); ok {
				help += "\n\nSubcommands:" + subcommands
			}
		}
		fmt.Fprintf(&body, "\n## consul %s\n\n```text\n%s\n```\n", name, help)
	}
	return "# Commands\n\n" + madeBy + `
The help text for each command, as ` + "`-h`" + ` prints it. Options are written as ` + "`-name=value`" + ` or ` + "`-name value`" + `, with one or two hyphens.

` + strings.ReplaceAll(`- ´consul help COMMAND´ prints the same text.
- Options may also follow the arguments. The key and value of ´kv put´, the programs of ´lock´, ´exec´ and ´watch´, and all after ´--´ are never options.
- An argument that looks like a mistyped option, such as ´-only_in=ams´, is refused. If it is data, put it after ´--´.
- An option does not take one of the command's options as its value, so ´-reason $UNSET -dry-run´ is refused. Write such a value as ´-reason=-dry-run´.
- An option that narrows a destructive command, such as ´-only´ or ´-datacenter´ of ´snapshot restore´, is refused if it is repeated with another value.
- An empty value usually means that the option is not set. It is refused for an ID prefix, and for options such as ´maint -service´ or
  ´snapshot restore -datacenter´, without which the command would act on something else.
- Commands accept ´-token=""´, but then do not use [root's saved token](security.md#roots-rights).
- Commands that list or decide have ´-format=json´. The exit code and the warnings on standard error are the same in both formats.
- Commands that change traffic have ´-dry-run´.
`, "´", "`") + `
## HTTP API options

Commands that call an agent share these options. Some lack the options for another datacenter and for stale reads, and their sections say so.

` + "```text\n  " + common + "\n```\n" + body.String()
}

// configurationPage returns the page with a table of keys for each block.
func configurationPage() string {
	var b strings.Builder
	b.WriteString("# Configuration keys\n\n" + madeBy + `
Files are HCL (` + "`.hcl`" + `) or JSON (` + "`.json`" + `) with the same keys. Files in a directory are loaded in lexical order. ` + "`consul validate`" + ` reports
errors. Unknown keys are rejected. A duration is a string such as ` + "`\"10s\"` or `\"5m\"`" + `. ` + "`consul reload`" + ` applies changes to keys with **reload** yes; other changes
need a restart, and the reload reports them. The [appendix](#appendix-keys-without-effect) lists the keys that have no effect here.
A file may contain up to 64 MiB of JSON or 16 MiB of HCL.
`)
	keys := slices.DeleteFunc(configs.Keys(), func(k configs.Key) bool { return withoutEffect(k) != "" })
	blocks := map[string]bool{}
	for _, k := range keys {
		if top, _, inside := strings.Cut(k.Name, "."); inside {
			blocks[strings.TrimSuffix(top, "[]")] = true
		}
	}
	section := func(title, about string, rows func(configs.Key) bool) {
		fmt.Fprintf(&b, "\n## %s\n\n", title)
		if about != "" {
			fmt.Fprintf(&b, "%s\n\n", about)
		}
		b.WriteString("| key | type | default | reload | |\n|---|---|---|---|---|\n")
		for _, k := range keys {
			if rows(k) {
				b.WriteString(keyRow(k))
			}
		}
	}
	section("Top level", "", func(k configs.Key) bool { return !strings.Contains(k.Name, ".") })
	for _, block := range slices.Sorted(maps.Keys(blocks)) {
		about := ""
		if block == "services" {
			about = "`check` and `checks` take the same keys as the top-level [`checks`](#checks)."
		}
		section(block, about, func(k configs.Key) bool {
			inside := strings.HasPrefix(k.Name, block+".") || strings.HasPrefix(k.Name, block+"[].")
			return inside && !strings.HasPrefix(k.Name, "services[].check[].") && !strings.HasPrefix(k.Name, "services[].checks[].")
		})
	}
	b.WriteString("\n## Appendix: keys without effect\n\nThe agent accepts these keys, so that Consul's files work unchanged.\n\n")
	b.WriteString("| key | type | why it has no effect |\n|---|---|---|\n")
	for _, k := range configs.Keys() {
		if why := withoutEffect(k); why != "" {
			fmt.Fprintf(&b, "| %s | %s | %s |\n", keyNames(k), k.Type, why)
		}
	}
	return b.String()
}

func keyNames(k configs.Key) string {
	names := "`" + strings.NewReplacer("[]", "", ".*", ".NAME").Replace(k.Name) + "`"
	for _, other := range k.Other {
		names += ", `" + other + "`"
	}
	return names
}

func keyRow(k configs.Key) string {
	value, reload := "", ""
	if k.Default != "" {
		value = "`" + k.Default + "`"
		if k.Type == "duration" {
			value = strings.NewReplacer(`m0s"`, `m"`, `h0m0s"`, `h"`).Replace(value)
		}
	}
	if k.Reload {
		reload = "yes"
	}
	about := strings.ReplaceAll(k.Doc, "|", `\|`)
	return fmt.Sprintf("| %s | %s | %s | %s | %s |\n", keyNames(k), k.Type, value, reload, about)
}

// withoutEffect returns why a key has no effect, or "" if it has one.
func withoutEffect(k configs.Key) string {
	switch {
	case k.Ignored:
		return strings.TrimPrefix(k.Doc, "no effect: ")
	case k.Built:
		return ""
	case k.Part == "mesh":
		return "this service mesh feature is not implemented"
	case k.Part == "enterprise":
		return "Consul Enterprise only"
	case k.Part == "never":
		return "not used by this implementation"
	}
	return "not implemented"
}
