package main

import (
	"errors"
	"fmt"
	"go/parser"
	"go/token"
	"html"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"consul.internal/cmd/consul/commandtest"
	"consul.internal/model/condition"
	"consul.internal/test/printed"
)

// someValue is the placeholder for what a format or a template inserts.
const someValue = "VALUE"

var (
	commandStart = regexp.MustCompile("(?m)(^|\\$ |[\\s\"'`(])(?:sudo )?consul +[a-z-]")
	// notProgram matches the text before a "consul" that is a user, a unit or a service.
	notProgram = regexp.MustCompile(`\b([Tt]he|user|group|service|unit|domain|systemctl( [a-z-]+)+)$| -[ucgoC]$`)
	// prose matches the text after a "consul" that is part of a sentence, a label or a list of domains.
	prose       = regexp.MustCompile(`^(is|has|n?or|without|enrolled|leaf renewal|corp example)\b`)
	shellEnd    = regexp.MustCompile(`\n| (\||&&|#|>|<[ <]|\[)`)
	sentenceEnd = regexp.MustCompile("[;,.:](\\s|$)|[)`]|\"(\\s|$)| \\(")
	shellWord   = regexp.MustCompile(`("[^"]*"|'[^']*'|\$\([^)]*\)|\S)+`)
	htmlTag     = regexp.MustCompile(`</?[a-z][^>]*>`)
	action      = regexp.MustCompile(`\{\{.*?\}\}`)
)

// printedCommand is a command in a message.
type printedCommand struct {
	at    string
	words []string // after "consul"
	open  bool     // nothing marks the command's end, so its last words may be prose
}

func (c printedCommand) parse() error {
	err := commandtest.Parse(commands(), c.words...)
	if errors.Is(err, commandtest.ErrArguments) && (c.open || c.words[len(c.words)-1] == someValue) { // the value may be flags
		return nil
	}
	return err
}

func commandsInText(at, text string) (found []printedCommand) {
	text = strings.ReplaceAll(text, "\\\n", " ")
	for _, m := range commandStart.FindAllStringSubmatchIndex(text, -1) {
		if notProgram.MatchString(text[:m[0]]) || prose.MatchString(text[m[1]-1:]) {
			continue
		}
		c, line := printedCommand{at: at}, text[m[1]-1:]
		switch opening := text[m[2]:m[3]]; opening {
		case `"`, "'", "`":
			line, _, _ = strings.Cut(line, opening)
			line = strings.ReplaceAll(line, "\n", " ")
		case "$ ":
		default:
			line, c.open = sentenceEnd.Split(line, 2)[0], true
		}
		for _, word := range shellWord.FindAllString(shellEnd.Split(line, 2)[0], -1) {
			if name := strings.TrimRight(word, printed.Hole); name != "" && !strings.Contains(word, "=") {
				word = name // the value appends optional flags
			}
			c.words = append(c.words, strings.NewReplacer(printed.Hole, someValue, `"`, "", "'", "").Replace(word))
		}
		found = append(found, c)
	}
	return found
}

// commandsInFile returns the commands in Go's strings, in a template of the web UI, or in the messages of a script or an alert.
func commandsInFile(t *testing.T, name, source string) (found []printedCommand) {
	if path.Ext(name) == ".go" {
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, name, source, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		printed.Texts(file, func(at token.Pos, text string) {
			if strings.Contains(text, "consul ") {
				found = append(found, commandsInText(files.Position(at).String(), text)...)
			}
		})
		return found
	}
	for i, line := range strings.Split(source, "\n") {
		switch path.Ext(name) {
		case ".sh":
			_, line, _ = strings.Cut(strings.ReplaceAll(line, `\"`, `"`), "echo ")
		case ".yml":
			_, line, _ = strings.Cut(line, `: "`)
		}
		at := fmt.Sprintf("%s:%d", name, i+1)
		line = action.ReplaceAllStringFunc(line, func(inside string) string {
			found = append(found, commandsInText(at, strings.ReplaceAll(inside, "%s", printed.Hole))...)
			return printed.Hole
		})
		found = append(found, commandsInText(at, html.UnescapeString(htmlTag.ReplaceAllString(line, "`")))...)
	}
	return found
}

// TestPrintedCommandsParse gives each consul command in the product's messages, help texts and pages to the real command line.
func TestPrintedCommandsParse(t *testing.T) {
	tree, count := os.DirFS("../.."), map[string]int{}
	parsed := map[string]bool{}
	err := fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", "build", "test", "testdata", "commandtest", "docs", "scripts"}, d.Name()):
			return fs.SkipDir
		case strings.HasSuffix(name, "_test.go"), !slices.Contains([]string{".go", ".html", ".sh", ".yml"}, path.Ext(name)):
			return nil
		}
		source, err := fs.ReadFile(tree, name)
		for _, c := range commandsInFile(t, name, string(source)) {
			count[path.Ext(name)]++
			key := fmt.Sprint(c.words, c.open)
			if parsed[key] {
				continue
			}
			wrong := c.parse()
			parsed[key] = wrong == nil
			if wrong != nil {
				t.Errorf("%s: consul %s: %v", c.at, strings.Join(c.words, " "), wrong)
			}
		}
		return err
	})
	t.Logf("commands by type of file: %v", count)
	if err != nil || count[".go"] < 500 || count[".html"] < 10 {
		t.Errorf("the search has missed commands; its error is %v", err)
	}
}

func TestRemediesParse(t *testing.T) {
	count := 0
	for _, p := range condition.All() {
		for _, words := range slices.Concat(p.Remedy.Commands(), p.Final.Commands()) {
			if words[0] == "sudo" {
				words = words[1:]
				if words[0] == "-u" {
					words = words[2:]
				}
			}
			if words[0] != "consul" {
				continue
			}
			count++
			if err := commandtest.Parse(commands(), words[1:]...); err != nil {
				t.Errorf("the remedy of %s: %s: %v", p.Code, words, err)
			}
		}
	}
	t.Logf("the remedies contain %d consul commands", count)
	if count < 50 {
		t.Error("the test has missed commands")
	}
}

func TestWrongPrintedCommandsAreFound(t *testing.T) {
	for source, want := range map[string]string{
		`f("run \"consul revoke -site=%s\" there", dc)`: "",
		`"run: consul revoke -- -odd"`:                  "",
		`f("run consul explain -top=%s, and wait", n)`:  "",
		`"run: sudo consul enrol"`:                      "no command",
		`"see consul federation " + "list"`:             "no subcommand",
		`"a" + f("run \"consul drain stop\"")`:          "no arguments",
		`f("run: consul revoke -node=%s", name)`:        "not defined",
		`"run: consul revoke " + name + " -prune"`:      "no flag",
		`"consul explain -top=many"`:                    "invalid value",
		`"consul drain -node=a -zone=b"`:                "both",
		`"consul agent -sever"`:                         "not defined",
		`<code>consul revoke -node={{.Name}}</code>`:    "not defined",
		`<p>{{template "copy" "consul maint -on"}}</p>`: "not defined",
	} {
		name := "a.html"
		if source[0] != '<' {
			name, source = "a.go", "package p; var _ = "+source
		}
		found := commandsInFile(t, name, source)
		if len(found) != 1 {
			t.Fatalf("%s contains the commands %v, want one", source, found)
		}
		if err := found[0].parse(); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s has the error %v, want %q", source, err, want)
		}
	}
}
