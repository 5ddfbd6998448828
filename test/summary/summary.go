package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"consul.internal/test/harness"
)

// event is a line of "go test -json"; see "go doc test2json".
type event struct {
	Action, Package, Test, Output, Key, Value string
}

var (
	// progress matches the lines that go test prints only because -json implies -v.
	progress = regexp.MustCompile(`^(=== (RUN|PAUSE|CONT|NAME|ATTR) |\s*--- SKIP|PASS\n|\?.*\[no test files\])`)
	// position matches the file and line in front of a logged message.
	position = regexp.MustCompile(`^\s*\S+\.go:\d+: `)
	// logLine matches what a component logs through zaptest.
	logLine = regexp.MustCompile(`^\s*logger\.go:\d+: `)
)

// summary collects the results of one run of go test.
type summary struct {
	out, later io.Writer
	running    map[string]map[string][]string // output by package and test, until the test ends
	passed     int
	failed     []string
	skips      skips
}

// summarize reads events and writes the result of each package, the output of failed tests, and at the end the skipped tests, the
// failed tests and the counts. It writes a line to later for each test that is long, or that cannot run on this machine.
func summarize(events io.Reader, out, later io.Writer, o options) error {
	s := &summary{out: out, later: later, running: map[string]map[string][]string{}, skips: newSkips()}
	for decoder := json.NewDecoder(events); ; {
		var e event
		err := decoder.Decode(&e)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return fmt.Errorf("reading the output of go test, which needs the flag -json: %w", err)
		}
		s.add(e)
	}
	for _, line := range slices.Concat(s.skips.lines(o), s.failed) {
		fmt.Fprintln(out, line)
	}
	fmt.Fprintf(out, "%d passed, %d failed, %d skipped\n", s.passed, len(s.failed), len(s.skips.tests))
	if len(s.failed) > 0 { // a TestMain can hide that from the exit code of go test
		return errFailed
	}
	return nil
}

var errFailed = errors.New("some tests have failed")

func (s *summary) add(e event) {
	if s.running[e.Package] == nil {
		s.running[e.Package] = map[string][]string{}
	}
	tests := s.running[e.Package]
	switch e.Action {
	case "build-output":
		fmt.Fprint(s.out, e.Output)
	case "attr":
		s.skips.noteAttr(e)
		if e.Key == harness.UnavailableAttr || (e.Key == harness.TargetAttr && e.Value == harness.LongTarget) {
			fmt.Fprintln(s.later, e.Package, runPattern(e.Test))
		}
	case "output":
		if !progress.MatchString(e.Output) {
			tests[e.Test] = append(tests[e.Test], e.Output)
		}
	case "pass", "fail", "skip":
		if e.Test == "" {
			s.endPackage(e, tests)
		} else {
			s.endTest(e, tests[e.Test])
		}
		delete(tests, e.Test)
	}
}

// runPattern returns the value of go test's flag -run that selects one test or subtest.
func runPattern(test string) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"
}

func (s *summary) endTest(e event, output []string) {
	switch e.Action {
	case "pass":
		s.passed++
	case "fail":
		fmt.Fprint(s.out, strings.Join(output, ""))
		line := fmt.Sprintf("failed: %s %s", e.Package, e.Test)
		// A CI service may keep only the end of the output, so the first messages are repeated there.
		messages := slices.DeleteFunc(output, func(line string) bool { return !position.MatchString(line) || logLine.MatchString(line) })
		for _, message := range messages[:min(len(messages), 3)] {
			line += fmt.Sprintf("\n    %.300s", strings.TrimSpace(message))
		}
		s.failed = append(s.failed, line)
	case "skip":
		reason := "no reason given"
		for _, line := range output { // the reason is the last message
			if position.MatchString(line) {
				reason = strings.TrimSpace(position.ReplaceAllString(line, ""))
			}
		}
		s.skips.add(e, reason)
	}
}

// endPackage prints a package's result. Tests that have not ended by then were cut off
// by a panic or a timeout, and their output has the stack traces.
func (s *summary) endPackage(e event, tests map[string][]string) {
	own := tests[""]
	if e.Action != "fail" {
		fmt.Fprint(s.out, strings.Join(own[max(0, len(own)-1):], "")) // the line with "ok"
		return
	}
	for _, name := range slices.Sorted(maps.Keys(tests)) {
		if name != "" {
			fmt.Fprintf(s.out, "--- UNFINISHED: %s\n%s", name, strings.Join(tests[name], ""))
		}
	}
	fmt.Fprint(s.out, strings.Join(own, ""))
	prefix := "failed: " + e.Package
	if !slices.ContainsFunc(s.failed, func(line string) bool { return strings.HasPrefix(line, prefix+" ") }) {
		s.failed = append(s.failed, prefix)
	}
}
