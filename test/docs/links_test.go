package docs

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var (
	fenced     = regexp.MustCompile("(?ms)^```.*?^```")
	heading    = regexp.MustCompile(`(?m)^#+ (.*)$|<a name="([^"]+)">`)
	notInSlug  = regexp.MustCompile(`[^a-z0-9 _-]`)
	link       = regexp.MustCompile(`\]\(([^)\s:]+)\)`)
	concatMark = regexp.MustCompile("[\"`] ?\\+\\s*[\"`]") // joins two string literals
	// mention matches the path of a page, with the title of a section before it or an anchor after it.
	mention = regexp.MustCompile(`(?:"([A-Z][^"\\\n]*)\\?"\s+(?:in|of)\s+(?:<code>)?)?(docs/[\w/-]+\.md)(?:#([\w-]+))?`)
)

// target is a file of the repository, and optionally an anchor in it.
type target struct{ file, anchor string }

func slug(title string) string {
	return strings.ReplaceAll(notInSlug.ReplaceAllString(strings.ToLower(title), ""), " ", "-")
}

func (to target) check(files fs.FS) error {
	text, err := fs.ReadFile(files, to.file)
	if err != nil || to.anchor == "" {
		return err
	}
	for _, m := range heading.FindAllStringSubmatch(fenced.ReplaceAllString(string(text), ""), -1) {
		if slug(m[1]+m[2]) == to.anchor {
			return nil
		}
	}
	return fmt.Errorf("%s has no heading %q", to.file, to.anchor)
}

// targets returns the pages that a file names, and the relative links of a Markdown file.
func targets(file, text string) (found []target) {
	if strings.Contains(text, "docs/") {
		for _, m := range mention.FindAllStringSubmatch(concatMark.ReplaceAllString(text, ""), -1) {
			found = append(found, target{m[2], slug(m[1] + m[3])})
		}
	}
	if path.Ext(file) != ".md" {
		return found
	}
	for _, m := range link.FindAllStringSubmatch(text, -1) {
		name, anchor, _ := strings.Cut(m[1], "#")
		if name == "" {
			name = path.Base(file)
		}
		found = append(found, target{path.Join(path.Dir(file), name), anchor})
	}
	return found
}

// TestLinks checks the links of all documents, and the pages and sections that messages, alerts, units and the web UI name.
func TestLinks(t *testing.T) {
	files, count := os.DirFS(top), map[string]int{}
	err := fs.WalkDir(files, ".", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (file == "build" || file == ".git"):
			return fs.SkipDir
		case !entry.Type().IsRegular(), file == "test/docs/links_test.go", file == "consul", path.Ext(file) == ".test":
			return nil
		}
		for _, to := range targets(file, read(t, file)) {
			count[path.Ext(file)]++
			if err := to.check(files); err != nil {
				t.Errorf("broken link in %s: %v", file, err)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("links by kind of file: %v", count)
	for _, kind := range []string{".md", ".go", ".yml", ".html", ".service"} {
		if count[kind] == 0 {
			t.Errorf("no link was found in a %s file", kind)
		}
	}
}

func TestBrokenLinksAreFound(t *testing.T) {
	files := fstest.MapFS{"docs/guides/a.md": {Data: []byte("## Right\n```sh\n# Wrong\n```\n")}}
	for _, text := range []string{
		"[text](a.md#right)", `see \"Right\" in docs/guides/a.md`, `"Right" in <code>docs/guides/a.md`, "`\"Right\" in `+\n\t\"docs/guides/a.md\"",
	} {
		wrong := strings.NewReplacer("right", "wrong", "Right", "Wrong").Replace(text)
		for text, valid := range map[string]bool{text: true, wrong: false, strings.ReplaceAll(text, "a.md", "c.md"): false} {
			if found := targets("docs/guides/b.md", text); len(found) != 1 || (found[0].check(files) == nil) != valid {
				t.Errorf("%s: found %v, which should be valid: %v", text, found, valid)
			}
		}
	}
}

// TestIndex checks that every page is two links from the README.
func TestIndex(t *testing.T) {
	const index = "docs/README.md"
	for from, pages := range map[string][]string{"README.md": {index}, index: glob(t, "docs/*/*.md")} {
		linked := targets(from, read(t, from))
		for _, page := range pages {
			if !slices.Contains(linked, target{file: page}) {
				t.Errorf("%s does not link to %s", from, page)
			}
		}
	}
}

// TestPrintedPaths checks that the paths which earlier binaries and alerts print still lead to a page.
// scripts/stage.sh turns the table of moved pages into pointers at these paths.
func TestPrintedPaths(t *testing.T) {
	const table = "packaging/moved-pages.txt"
	moved := map[string]bool{}
	for _, row := range regexp.MustCompile(`(?m)^([a-z-]+) +([^\s#]+)#?(\S*)`).FindAllStringSubmatch(read(t, table), -1) {
		moved[row[1]] = true
		if err := (target{path.Join("docs", row[2]), row[3]}).check(os.DirFS(top)); err != nil {
			t.Errorf("%s: broken link for the moved page %s: %v", table, row[1], err)
		}
	}
	for name := range strings.FieldsSeq(`acl backup ca cluster cluster-by-hand containers dns enrolment federation forwarding install
		kubernetes mesh mesh-callers metrics nomad primary recovery rename scale secondary-zones shared-address steering tls upgrade`) {
		if !moved[name] {
			t.Errorf("%s has no line for the page %q, want its new place", table, name)
		}
	}
}

// TestOnlyToday keeps notes on releases on their pages and in the guide to upgrades, and test targets in CONTRIBUTING.md and
// beside measured figures.
func TestOnlyToday(t *testing.T) {
	aside := regexp.MustCompile(`\s0\.[1-9]\d*\.\d+\b|make (test-|interop|bench|simulate)`)
	for _, page := range pages(t) {
		isExempt := page == "docs/guides/upgrade.md" || path.Dir(page) == "docs/releases" || path.Dir(page) == "docs/internals"
		if found := aside.FindString(read(t, page)); found != "" && !isExempt {
			t.Errorf("%s mentions %q", page, found)
		}
	}
}
