package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// labPackage is imported by the tests that a schedule affects.
const labPackage = "consul.internal/test/lab"

// target is a package with the tests to run in it.
type target struct {
	dir     string // relative to the root of the repository
	tests   []string
	usesLab bool
}

// listed is what "go list" says about a package.
type listed struct {
	Dir                       string
	TestGoFiles, XTestGoFiles []string
	TestImports, XTestImports []string
}

// choose returns the tests of PACKAGES, or else those that a change has touched. RUN limits both.
func (o options) choose(ctx context.Context) (targets []target, _ error) {
	wanted, err := regexp.Compile("^(?:" + cmp.Or(o.run, ".*") + ")$")
	if err != nil {
		return nil, fmt.Errorf("RUN is no regular expression: %w", err)
	}
	byChange := o.packages == "" && (o.run == "" || o.base != "")
	var changed []string
	if byChange {
		if changed, err = changedFiles(ctx, o.base); err != nil {
			return nil, err
		}
	}
	args := []string{"list", "-json=Dir,TestGoFiles,XTestGoFiles,TestImports,XTestImports"}
	list, err := outputOf(ctx, o.goCommand, append(args, strings.Fields(cmp.Or(o.packages, "./..."))...)...)
	if err != nil {
		return nil, err
	}
	for packages := json.NewDecoder(strings.NewReader(list)); packages.More(); {
		var p listed
		if err := packages.Decode(&p); err != nil {
			return nil, err
		}
		dir, byFile, err := p.tests()
		if err != nil {
			return nil, err
		}
		if byChange {
			byFile = touched(dir, byFile, changed)
		}
		tests := slices.Concat(slices.Collect(maps.Values(byFile))...)
		tests = slices.DeleteFunc(tests, func(name string) bool { return !wanted.MatchString(name) })
		slices.Sort(tests)
		if len(tests) > 0 {
			targets = append(targets, target{dir, tests, slices.Contains(append(p.TestImports, p.XTestImports...), labPackage)})
		}
	}
	return targets, unmatched(o.run, targets)
}

// unmatched returns an error if an alternative of RUN selects no test, because the others would then pass for it.
func unmatched(run string, targets []target) error {
	if !strings.Contains(run, "|") || strings.ContainsAny(run, `([\`) {
		return nil
	}
	for part := range strings.SplitSeq(run, "|") {
		wanted, err := regexp.Compile("^" + part + "$")
		if err != nil || !slices.ContainsFunc(targets, func(t target) bool { return slices.ContainsFunc(t.tests, wanted.MatchString) }) {
			return fmt.Errorf("%q in RUN matches none of the chosen tests; check its spelling, and PACKAGES", part)
		}
	}
	return nil
}

// tests returns the package's relative directory, and the names of the tests in each of its files.
func (p listed) tests() (dir string, byFile map[string][]string, _ error) {
	byFile = map[string][]string{}
	declaration := regexp.MustCompile(`(?m)^func (Test\w*)\(\w* ?\*testing\.T\)`)
	for _, file := range append(p.TestGoFiles, p.XTestGoFiles...) {
		text, err := os.ReadFile(filepath.Join(p.Dir, file))
		if err != nil {
			return "", nil, err
		}
		for _, match := range declaration.FindAllSubmatch(text, -1) {
			byFile[file] = append(byFile[file], string(match[1]))
		}
	}
	root, errRoot := os.Getwd()
	dir, err := filepath.Rel(root, p.Dir)
	return dir, byFile, errors.Join(errRoot, err)
}

// touched returns the part of a package's tests that a change concerns. A file with tests concerns its own tests. The package's code,
// its helpers and its test data concern all of them.
func touched(dir string, byFile map[string][]string, changed []string) map[string][]string {
	part := map[string][]string{}
	for _, path := range changed {
		file, inside := strings.CutPrefix(path, dir+"/")
		switch {
		case !inside:
		case byFile[file] != nil:
			part[file] = byFile[file]
		case strings.HasPrefix(file, "testdata/"), !strings.Contains(file, "/"):
			return byFile
		}
	}
	return part
}

// changedFiles returns the files that differ from a commit, and the new ones.
func changedFiles(ctx context.Context, base string) ([]string, error) {
	differing, errDiff := outputOf(ctx, "git", "diff", "-z", "--name-only", cmp.Or(base, "HEAD"), "--")
	added, errAdded := outputOf(ctx, "git", "ls-files", "-z", "--others", "--exclude-standard")
	if err := cmp.Or(errDiff, errAdded); err != nil {
		return nil, fmt.Errorf("could not find the changed files; name the tests with PACKAGES: %w", err)
	}
	if base == "" && differing+added == "" {
		return changedFiles(ctx, "HEAD~1")
	}
	return strings.Split(differing+added, "\x00"), nil
}

func outputOf(ctx context.Context, program string, args ...string) (string, error) {
	output, err := exec.CommandContext(ctx, program, args...).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s %s: %s", program, args[0], bytes.TrimSpace(exit.Stderr))
	}
	return string(output), err
}
