package docs

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestParsedOnly checks the commands that TestPages does not run, and those in running
// text: the commands, flags and make targets that they name must exist.
func TestParsedOnly(t *testing.T) {
	known := shownCommands(t)
	targets := makeTargets(t)
	count := map[string]int{}
	for _, page := range pages(t) {
		for _, b := range blocks(t, page) {
			if !b.has("install") {
				continue
			}
			why := b.word["install"]
			count[why]++
			if why == "" {
				t.Errorf("%v: the reason is missing: write install=REASON", b)
			}
			if out, err := exec.Command("bash", "-n", "-c", b.text).CombinedOutput(); err != nil {
				t.Errorf("bash cannot parse the example at %v: %v, %s", b, err, out)
			}
			for line := range strings.Lines(strings.ReplaceAll(b.text, "\\\n", " ")) {
				line, _, _ = strings.Cut(line, " #")
				for part := range strings.SplitSeq(strings.ReplaceAll(line, "&&", "|"), "|") {
					judgeCommand(t, b.String(), strings.Fields(part), known, targets)
				}
			}
		}
		text, err := os.ReadFile(filepath.Join(top, page))
		if err != nil {
			t.Fatal(err)
		}
		if filepath.Base(page) == "migration.md" {
			continue // this page names commands that do not exist here
		}
		for _, m := range regexp.MustCompile("`((?:consul|make) [^`]+)`").FindAllStringSubmatch(string(text), -1) {
			for part := range strings.SplitSeq(m[1], "&&") {
				judgeCommand(t, page, strings.Fields(part), known, targets)
			}
		}
	}
	t.Logf("blocks that are parsed and not run, by reason: %v", count)
}

// programs lists the other programs that blocks which are not run may call.
var programs = []string{"apt", "ansible-playbook", "dnf", "systemctl", "resolvectl", "docker", "fstrm_capture",
	"groupadd", "useradd", "mkdir", "printf", "systemd-tmpfiles", "apt-get", "cp", "editor",
	"dnstap-ldns", "echo", "tee", "journalctl", "grep", "install", "sed", "vault", "/usr/share/consul/mesh-redirect",
	"curl", "export", "gpg", "rsync", "rm", "ssh", "ssh-keygen", "sha256sum", "tar", "consul_*_amd64/install.sh"}

func judgeCommand(t *testing.T, at string, words []string, known map[string][]string, targets []string) {
	t.Helper()
	for len(words) > 0 && words[0] == "sudo" {
		words = words[1:]
	}
	switch {
	case len(words) == 0:
	case words[0] == "make":
		for _, w := range words[1:] {
			if !strings.Contains(w, "=") && !slices.Contains(targets, w) {
				t.Errorf("%s: make has no target %s", at, w)
			}
			if name, ok := strings.CutPrefix(w, "NAME="); ok && !slices.Contains(targets, "interop-"+name) {
				t.Errorf("%s: make interop has no NAME %s", at, name)
			}
		}
	case words[0] == "consul":
		judgeConsul(t, at, words[1:], known)
	case !slices.Contains(programs, words[0]):
		t.Errorf("%s: unknown program %s", at, words[0])
	}
}

// judgeConsul checks that a consul command and its flags exist.
func judgeConsul(t *testing.T, at string, words []string, known map[string][]string) {
	t.Helper()
	alternatives := func(s string) []string { return strings.Split(s, "|") }
	names := []string{""}
	for len(words) > 0 && regexp.MustCompile(`^[a-z|-]+$`).MatchString(words[0]) && words[0][0] != '-' {
		var longer []string
		for _, name := range names {
			for _, w := range alternatives(words[0]) {
				if next := strings.TrimSpace(name + " " + w); known[next] != nil {
					longer = append(longer, next)
				}
			}
		}
		if len(longer) == 0 {
			break
		}
		names, words = longer, words[1:]
	}
	if names[0] == "" {
		if len(words) > 0 && !strings.HasPrefix(words[0], "-") {
			t.Errorf("%s: there is no command consul %s", at, words[0])
		}
		return
	}
	for _, w := range words {
		flag, _, _ := strings.Cut(strings.Trim(w, "[]"), "=")
		for _, name := range names {
			if strings.HasPrefix(flag, "-") && flag != "-" && !slices.Contains(known[name], strings.TrimPrefix(strings.TrimPrefix(flag, "-"), "-")) {
				t.Errorf("%s: consul %s has no option %s", at, name, flag)
			}
			if regexp.MustCompile(`^\w`).MatchString(flag) && known[name][0] == "parent" {
				t.Errorf("%s: consul %s has no command %s", at, name, flag)
			}
		}
	}
}

// shownCommands returns the commands of docs/reference/commands.md with their flags. The
// first element of each list is "parent" or "command".
func shownCommands(t *testing.T) map[string][]string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(top, "docs", "reference", "commands.md"))
	if err != nil {
		t.Fatal(err)
	}
	option := regexp.MustCompile(`(?m)^  -([\w-]+)`)
	out := map[string][]string{}
	var common []string
	for i, section := range strings.Split(string(text), "\n## ") {
		var flags []string
		for _, m := range option.FindAllStringSubmatch(section, -1) {
			flags = append(flags, m[1])
		}
		name, isCommand := strings.CutPrefix(strings.SplitN(section, "\n", 2)[0], "consul ")
		switch {
		case i == 1:
			common = flags
		case isCommand:
			kind := "command"
			if strings.Contains(section, "\nSubcommands:\n") {
				kind = "parent"
			}
			out[name] = append([]string{kind}, flags...)
			if strings.Contains(section, "\nHTTP API Options: see above") {
				out[name] = append(out[name], common...)
			}
		}
	}
	if len(out) < 50 || len(common) == 0 {
		t.Fatalf("only %d commands: %v", len(out), slices.Sorted(maps.Keys(out)))
	}
	return out
}

func makeTargets(t *testing.T) (out []string) {
	t.Helper()
	for _, file := range append(glob(t, "mk/*.mk"), "Makefile") {
		for _, m := range regexp.MustCompile(`(?m)^([a-z-]+):`).FindAllStringSubmatch(read(t, file), -1) {
			out = append(out, m[1])
		}
	}
	return out
}
