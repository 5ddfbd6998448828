package docs

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// TestGuidesNameTheirCluster checks that each guide says where and with which token its commands run, and that TestPages runs
// them that way.
func TestGuidesNameTheirCluster(t *testing.T) {
	for _, page := range glob(t, "docs/guides/*.md") {
		var starts []start
		for _, shown := range examples(blocks(t, page)) {
			setup := setupOf(page, shown)
			enrolled := setup != "" && strings.Contains(read(t, setup), "testdata/enrolled.sh")
			starts = append(starts, start{line: shown[0].line, enrolled: enrolled})
		}
		if err := judgeGuide(read(t, page), starts); err != nil {
			t.Errorf("%s: %v; see doc.go", page, err)
		}
	}
}

// start is the first block that runs on a setup.
type start struct {
	line     int
	enrolled bool
}

const byHand = "by hand"

func judgeGuide(text string, starts []start) error {
	lines := strings.Split(text, "\n")
	if strings.Contains(lines[2], byHand) { // the title and an empty line come first
		return nil
	}
	introduction, _, _ := strings.Cut(text, "\n## ")
	saysWhere := func(paragraph string) bool {
		has := func(word string) bool { return strings.Contains(paragraph, word) }
		return has("enrolled") && has("token") && (has("machine") || has("server"))
	}
	if !slices.ContainsFunc(strings.Split(introduction, "\n\n"), saysWhere) {
		return fmt.Errorf("the introduction names no machine and token of an enrolled cluster, and the first line lacks %q", byHand)
	}
	for _, s := range starts {
		before := strings.Join(lines[:s.line], "\n")
		section := before[max(0, strings.LastIndex(before, "\n## ")):]
		if !s.enrolled && !strings.Contains(strings.ReplaceAll(section, "\n", " "), byHand) {
			return fmt.Errorf("line %d runs on a cluster that is not enrolled, but its section does not say %q", s.line, byHand)
		}
	}
	return nil
}

func TestJudgeGuide(t *testing.T) {
	const where = "Run this on the first server of an enrolled cluster, with its token."
	for _, tt := range []struct {
		text   string
		starts []start
		passes bool
	}{
		{"# T\n\nA cluster by hand.\n```sh", []start{{4, false}}, true},
		{"# T\n\nA cluster\nby hand.", nil, false},
		{"# T\n\nText.\n\n" + where + "\n```sh", []start{{6, true}}, true},
		{"# T\n\nText.\n\n" + where + "\n```sh", []start{{6, false}}, false},
		{"# T\n\nText.\n## S\n" + where, nil, false},
		{"# T\n\nAn enrolled server.\n\nA token.", nil, false},
		{"# T\n\n" + where + "\n## S\nA cluster by hand.\n```sh", []start{{6, false}}, true},
		{"# T\n\n" + where + "\n## S\nA cluster by hand.\n## U\n```sh", []start{{7, false}}, false},
	} {
		if err := judgeGuide(tt.text, tt.starts); (err == nil) != tt.passes {
			t.Errorf("judgeGuide(%q, %v) = %v, expected it to pass: %t", tt.text, tt.starts, err, tt.passes)
		}
	}
}
