package docs

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/test/harness"
)

// patience is the time limit for one page. The slowest page takes a few seconds on an
// idle machine.
const patience = 3 * time.Minute

// readerRights is a page that passes only if the reader has no more rights than a user with sudo.
var readerRights = []block{
	{lang: "sh", word: map[string]string{"setup": "first-server"}, text: `
		refused() { if "$@"; then echo "not refused: $*" && exit 1; fi; }
		refused consul kv put a b
		refused cat /etc/consul.token
		refused ls /etc/consul.d
		refused systemctl reload consul
		sudo consul kv put a b
		export CONSUL_HTTP_TOKEN=unknown
		kept=yes`},
	{lang: "sh", text: `[ "$CONSUL_HTTP_TOKEN $kept" = "unknown yes" ]; sudo consul kv put a c`},
}

// TestPages runs the commands of every page and compares their output with the page.
func TestPages(t *testing.T) {
	if testing.Short() {
		harness.RunBy(t, "test-docs", "the commands of the manual")
	}
	if err := exec.Command("unshare", "-n", "-m", "-p", "-u", "--fork", "--mount-proc", "true").Run(); err != nil {
		harness.Unavailable(t, "namespaces need root: %v", err)
	}
	harness.Need(t, "bash", "ip", "nsenter", "setsid", "setpriv", "nft", "curl", "dig")
	bin := t.TempDir()
	if err := os.Symlink(harness.Binary(t), filepath.Join(bin, "consul")); err != nil {
		t.Fatal(err)
	}
	stubs, err := filepath.Glob("testdata/bin/*")
	if err != nil || len(stubs) == 0 {
		t.Fatalf("%d stubs, %v", len(stubs), err)
	}
	for _, stub := range stubs {
		path, err := filepath.Abs(stub)
		if err == nil {
			err = os.Symlink(path, filepath.Join(bin, filepath.Base(stub)))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Run("a command that fails", func(t *testing.T) {
		wrong := block{page: "none.md", line: 7, lang: "sh", text: "true\nfalse\ntrue\n"}
		if out, err := runPage(t, wrong.page, bin, []block{wrong}); err == nil || !strings.Contains(out, "FAILED at none.md:7: false\n") {
			t.Errorf("runPage = %v, %s; want a failure at none.md:7", err, out)
		}
	})
	t.Run("the reader of an enrolled page", func(t *testing.T) {
		t.Parallel()
		if out, err := runPage(t, "none.md", bin, readerRights); err != nil {
			t.Errorf("runPage failed: %v\n%s", err, out)
		}
	})
	for _, page := range pages(t) {
		for _, shown := range examples(blocks(t, page)) {
			t.Run(shown[0].String(), func(t *testing.T) {
				t.Parallel()
				out, err := runPage(t, page, bin, shown)
				for _, m := range regexp.MustCompile(`(?m)^SKIPPED .*:(\d+): (.*)$`).FindAllStringSubmatch(out, -1) {
					t.Run("line "+m[1], func(t *testing.T) { harness.Unavailable(t, "%s", m[2]) })
				}
				if err != nil {
					t.Errorf("the page's commands failed: %v\n%s", err, out)
				}
			})
		}
	}
}

// examples returns the commands and files of a page, divided at each block that names a setup.
func examples(all []block) (parts [][]block) {
	for _, b := range all {
		if !b.runs() && !b.has("file") {
			continue
		}
		if len(parts) == 0 || b.has("setup") {
			parts = append(parts, nil)
		}
		parts[len(parts)-1] = append(parts[len(parts)-1], b)
	}
	return slices.DeleteFunc(parts, func(part []block) bool { return !slices.ContainsFunc(part, block.runs) })
}

// setupOf returns the script that defines the machines for these blocks of a page, or "" if one bare machine is enough.
func setupOf(page string, shown []block) string {
	setup := filepath.Join("test/docs/testdata", cmp.Or(shown[0].word["setup"], strings.TrimSuffix(filepath.Base(page), ".md"))+".sh")
	if _, err := os.Stat(filepath.Join(top, setup)); err != nil && !shown[0].has("setup") {
		return ""
	}
	return setup
}

// runPage writes the commands of the page into one script and runs it.
func runPage(t *testing.T, page, bin string, shown []block) (string, error) {
	t.Helper()
	dir := t.TempDir()
	work := filepath.Join(dir, "work")
	if err := os.MkdirAll(filepath.Join(work, "build"), 0o755); err != nil {
		t.Fatal(err)
	}
	for link, target := range map[string]string{filepath.Join(dir, "bin"): bin, filepath.Join(work, "build", "consul"): filepath.Join(bin, "consul")} {
		if err := os.Symlink(target, link); err != nil {
			t.Fatal(err)
		}
	}
	root, err := filepath.Abs(top)
	if err != nil {
		t.Fatal(err)
	}
	var s strings.Builder
	fmt.Fprintf(&s, ". \"$TOP/test/docs/testdata/lib.sh\"\n")
	if setup := setupOf(page, shown); setup != "" {
		fmt.Fprintf(&s, "AT=%s\n. \"$TOP/%s\"\n", setup, setup)
	} else {
		fmt.Fprintf(&s, "first server-1 10.0.0.1\n")
	}
	fmt.Fprintf(&s, "cd \"$W/work\"\nif $enrolled; then begin; fi\n")
	for n, b := range shown {
		writeBlock(t, &s, dir, n, b)
	}
	script := filepath.Join(dir, "page.sh")
	if err := os.WriteFile(script, []byte(s.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "unshare", "-n", "-m", "-p", "-u", "--fork", "--kill-child", "--mount-proc", "bash", script)
	cmd.Env = []string{"W=" + dir, "TOP=" + root, "PATH=" + bin + ":" + os.Getenv("PATH"), "HOME=" + dir, "LC_ALL=C.UTF-8"}
	cmd.Env = append(cmd.Env, "GOSSIP_KEY="+readerKey)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// writeBlock adds a block to the script of the page.
func writeBlock(t *testing.T, s *strings.Builder, dir string, n int, b block) {
	t.Helper()
	fmt.Fprintf(s, "AT=%s\n", b)
	file := func(suffix, text string) string {
		path := filepath.Join(dir, fmt.Sprintf("%d%s", n, suffix))
		if err := os.WriteFile(path, []byte(withKey(text)), 0o644); err != nil {
			t.Fatal(err)
		}
		return path
	}
	where := "\"$here\""
	if b.has("on") {
		where = b.word["on"]
	}
	if b.has("needs") {
		fmt.Fprintf(s, "if needs %s; then\n", b.word["needs"])
		defer fmt.Fprintf(s, "fi\n")
	}
	switch {
	case b.has("file"):
		fmt.Fprintf(s, "put %s %s %s\n", where, file("", b.text), b.word["file"])
	case b.lang == "console":
		for i, c := range commands(t, b) {
			path := file(fmt.Sprintf("-%d.sh", i), c.line)
			run := "block " + path
			if b.has("on") {
				run = "$run " + where + " " + path
			}
			fmt.Fprintf(s, "AT=%s:%d\nexpect %s %s\n", b.page, c.at, pattern(c.output), run)
		}
	case b.has("background"):
		fmt.Fprintf(s, "$run %s %s >\"$W/background.%d\" 2>&1 &\n", where, file(".sh", b.text), n)
	case b.has("together"):
		fmt.Fprintf(s, "together %s %s\n", where, file(".sh", b.text))
	case b.has("on"):
		fmt.Fprintf(s, "$run %s %s\n", where, file(".sh", b.text))
	default:
		fmt.Fprintf(s, "block %s\n", file(".sh", b.text))
	}
}

// shownCommand is a command of a console block with its output.
type shownCommand struct {
	at           int
	line, output string
}

func commands(t *testing.T, b block) (out []shownCommand) {
	t.Helper()
	for i, line := range strings.Split(strings.TrimSuffix(b.text, "\n"), "\n") {
		text, ok := strings.CutPrefix(line, "$ ")
		last := len(out) - 1
		switch {
		case ok:
			out = append(out, shownCommand{at: b.line + 1 + i, line: text + "\n"})
		case last < 0:
			t.Fatalf("%v: a console block begins with a command", b)
		case out[last].output == "" && strings.HasSuffix(out[last].line, "\\\n"):
			out[last].line += line + "\n"
		default:
			out[last].output += line + "\n"
		}
	}
	return out
}

// pattern converts shown output into a bash pattern in which "..." matches anything.
// Several spaces become one, because the width of a column depends on its values.
func pattern(shown string) string {
	text := regexp.MustCompile(" +").ReplaceAllString(strings.TrimSuffix(shown, "\n"), " ")
	text = regexp.MustCompile("(?m) $").ReplaceAllString(text, "")
	parts := strings.Split(text, "...")
	for i, p := range parts {
		parts[i] = regexp.MustCompile(`[^a-zA-Z0-9\n\x{80}-\x{10ffff}]`).ReplaceAllString(p, `\$0`)
	}
	return "'" + strings.ReplaceAll(strings.Join(parts, "*"), "'", `'\''`) + "'"
}

func TestPattern(t *testing.T) {
	for _, tt := range []struct {
		shown, printed string
		same           bool
	}{
		{"a  b\n", "a b", true},
		{"it's ... (here) [x]*", "it's so, and so (here) [x]*", true},
		{"it's ... (here) [x]*", "it's so (here) x*", false},
		{"a\n...\nz", "a\nb\nc\nz", true},
		{"", "x", false},
	} {
		script := "p=" + pattern(tt.shown) + "; [[ $1 == $p ]]"
		err := exec.Command("bash", "-c", script, "-", tt.printed).Run()
		if (err == nil) != tt.same {
			t.Errorf("%q for %q: %v", tt.printed, tt.shown, err)
		}
	}
}
