package docs

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// block is a fenced code block of a page.
type block struct {
	page string // relative to the root of the repository
	line int    // line of the opening fence
	lang string
	word map[string]string // further words of the info string, with the value after "=" or ""
	text string
}

func (b block) String() string { return fmt.Sprintf("%s:%d", b.page, b.line) }

func (b block) has(word string) bool {
	_, ok := b.word[word]
	return ok
}

// runs reports whether TestPages runs the block's commands.
func (b block) runs() bool { return (b.lang == "sh" || b.lang == "console") && !b.has("install") }

// top is the root of the repository.
var top = filepath.Join("..", "..")

// read returns a file of the repository.
func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(top, path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// glob returns the files of the repository that match a pattern. There must be some.
func glob(t *testing.T, pattern string) []string {
	t.Helper()
	found, err := fs.Glob(os.DirFS(top), pattern)
	if len(found) == 0 {
		t.Fatalf("no file matches %s: %v", pattern, err)
	}
	return found
}

// pages returns the README and the pages of the manual, except the generated ones.
func pages(t *testing.T) []string {
	t.Helper()
	generated := []string{"docs/reference/commands.md", "docs/reference/configuration.md", "docs/reference/metrics.md", "docs/reference/problems.md"}
	return slices.DeleteFunc(append(glob(t, "docs/*/*.md"), "README.md"), func(page string) bool { return slices.Contains(generated, page) })
}

var listItem = regexp.MustCompile(`^(-|\d+\.) `)

// blocks returns the fenced code blocks of a page. Indented code fails the test,
// because no test would run it.
func blocks(t *testing.T, page string) (out []block) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(top, page))
	if err != nil {
		t.Fatal(err)
	}
	var open *block
	list := false
	for i, line := range strings.Split(string(text), "\n") {
		info, fence := strings.CutPrefix(line, "```")
		switch {
		case fence && open == nil:
			words := strings.Fields(info)
			if len(words) == 0 {
				t.Fatalf("%s:%d: a block without a language", page, i+1)
			}
			open = &block{page: page, line: i + 1, lang: words[0], word: map[string]string{}}
			for _, w := range words[1:] {
				name, value, _ := strings.Cut(w, "=")
				open.word[name] = value
			}
		case fence:
			out = append(out, *open)
			open = nil
		case open != nil:
			open.text += line + "\n"
		case strings.HasPrefix(line, "    ") && !list:
			t.Errorf("%s:%d: code that is indented instead of fenced", page, i+1)
		default:
			list = listItem.MatchString(line) || (list && (line == "" || strings.HasPrefix(line, "  ")))
		}
	}
	if open != nil {
		t.Errorf("%v: not closed", open)
	}
	return out
}

// TestLanguages checks that each block has a known language and known words, so that
// some test covers it.
func TestLanguages(t *testing.T) {
	words := map[string][]string{
		"hcl":     {"rules", "entry", "server", "file", "on"},
		"json":    {"data", "file", "on"},
		"sh":      {"install", "on", "together", "background", "needs"},
		"console": {"on", "needs"},
		"conf":    {"file", "on"},
		"yaml":    {"file", "on"},
		"text":    {},
	}
	for _, page := range pages(t) {
		for _, b := range blocks(t, page) {
			known, ok := words[b.lang]
			if !ok {
				t.Errorf("%v: unknown language %q", b, b.lang)
			}
			for w := range b.word {
				if w != "setup" && !slices.Contains(known, w) {
					t.Errorf("%v: %s has no word %q", b, b.lang, w)
				}
			}
		}
	}
}
