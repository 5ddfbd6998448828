package docs

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"consul.internal/internal/version"
)

// TestCorePages makes a new section of a core page a decision, and checks that each core page leads to the next.
func TestCorePages(t *testing.T) {
	const index, list = "docs/README.md", "test/docs/testdata/core.txt"
	_, section, _ := strings.Cut(read(t, index), "\n## The core\n")
	section, _, _ = strings.Cut(section, "\n## ")
	core := targets(index, section)
	var got strings.Builder
	for i, page := range core {
		text := fenced.ReplaceAllString(read(t, page.file), "")
		fmt.Fprintln(&got, page.file)
		for _, m := range heading.FindAllStringSubmatch(text, -1) {
			if m[1] != "" {
				fmt.Fprintln(&got, " ", m[1])
			}
		}
		end := text[strings.LastIndex(text, "\n\n"):]
		if i+1 < len(core) && !slices.Contains(targets(page.file, end), core[i+1]) {
			t.Errorf("%s ends with %q, want a link to %s", page.file, end, core[i+1].file)
		}
	}
	if got.String() != read(t, list) {
		t.Errorf("the headings differ from %s. Use an optional page, unless every new user needs the section. They are:\n%s", list, &got)
	}
}

// supportedReleases is how many releases can share a cluster.
const supportedReleases = 2

var (
	releaseNumber = regexp.MustCompile(`(?:^|[^\d.v])(0\.(\d+)\.0)(?:$|[^\d.]|\.(?:\s|$))`)
	versionTable  = regexp.MustCompile(`(?im)^\|(?:.*\|)? (?:release|version) \|.*\n(?:\|.*\n)+`)
)

// unsupported returns the releases in a text that cannot share a cluster with the current one. It skips tables of versions and links to
// the releases' pages.
func unsupported(text, current string) (found []string) {
	minor := func(m []string) int {
		n, _ := strconv.Atoi(m[2]) // it has only digits
		return n
	}
	newest, _ := strconv.Atoi(strings.Split(current, ".")[1])
	text = regexp.MustCompile(`(\[[\d.]+\]\()?releases/[\d.]+md`).ReplaceAllString(versionTable.ReplaceAllString(text, ""), "")
	for _, m := range releaseNumber.FindAllStringSubmatch(text, -1) {
		if minor(m) <= newest-supportedReleases {
			found = append(found, m[1])
		}
	}
	return found
}

func TestNoUnsupportedReleases(t *testing.T) {
	const sample = "Since 0.4.0. Not 0.5.0, 10.0.1.0 or v0.3.0.\n\n| Release | Format |\n|---|---|\n| 0.1.0 | 1 |\n\n| Key | Note |\n| a | 0.2.0 |\n"
	if got := unsupported(sample, "0.6.0"); !slices.Equal(got, []string{"0.4.0", "0.2.0"}) {
		t.Errorf("unsupported(%q) = %q, want 0.4.0 and 0.2.0", sample, got)
	}
	for _, page := range slices.Concat(glob(t, "*.md"), glob(t, "*/README.md"), glob(t, "docs/*/*.md")) {
		if found := unsupported(read(t, page), version.Release); found != nil && page != "CHANGELOG.md" && path.Dir(page) != "docs/releases" {
			t.Errorf("%s mentions the releases %q, which are no longer supported: move that passage to docs/releases", page, found)
		}
	}
}
