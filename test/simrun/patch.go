package simrun

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"consul.internal/test/replay"
)

// Patches is the directory of the deliberate faults.
const Patches = "test/mutate/patches"

// ScenarioPatches is the directory of the deliberate faults that the scenarios must find. "make mutate" leaves them out.
const ScenarioPatches = "test/stress/patches"

// NamedPatch returns a patch from either directory, or the zero value for "".
func NamedPatch(name string) (_ Patch, errs error) {
	if name == "" {
		return Patch{}, nil
	}
	for _, dir := range []string{Patches, ScenarioPatches} {
		found, err := ReadPatches(dir, []string{name})
		if err == nil {
			return found[0], nil
		}
		errs = errors.Join(errs, fmt.Errorf("%s: %w", dir, err))
	}
	return Patch{}, errs
}

// Patch is a deliberate fault. Its file has a header, an empty line and a unified diff:
//
//	Area: store
//	Fault: Snapshots leave out the table of prepared queries.
//	Promises: G5
type Patch struct {
	Name     string
	Area     string
	fault    string
	Promises []string
	hunks    []hunk
}

// hunk replaces whole lines of a file. It has no line numbers, so that it fits for as long as its own lines do not change.
type hunk struct{ file, old, new string }

// ReadPatches returns the patches in dir that have the given names, or all if there are no names.
func ReadPatches(dir string, names []string) ([]Patch, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.patch"))
	if err != nil || len(files) == 0 {
		return nil, errors.Join(fmt.Errorf("%s has no patches: run the command in the root of the repository", dir), err)
	}
	var known []string
	for _, file := range files {
		known = append(known, strings.TrimSuffix(filepath.Base(file), ".patch"))
	}
	if len(names) == 0 {
		names = known
	}
	var all []Patch
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("there is no patch %q; the names are: %s", name, strings.Join(known, " "))
		}
		text, err := os.ReadFile(filepath.Join(dir, name+".patch"))
		if err != nil {
			return nil, err
		}
		p, err := parsePatch(name, string(text))
		if err != nil {
			return nil, fmt.Errorf("patch %s: %w", name, err)
		}
		all = append(all, p)
	}
	return all, nil
}

func parsePatch(name, text string) (p Patch, err error) {
	p.Name = name
	header, diff, _ := strings.Cut(text, "\n\n")
	for line := range strings.SplitSeq(header, "\n") {
		switch key, value, _ := strings.Cut(line, ": "); key {
		case "Area":
			p.Area = value
		case "Fault":
			p.fault = value
		case "Promises":
			p.Promises = strings.Split(value, ", ")
		}
	}
	if p.Area == "" || p.fault == "" || len(p.Promises) == 0 {
		return p, errors.New("the header needs the lines Area, Fault and Promises, and then an empty line")
	}
	p.hunks, err = parseDiff(diff)
	return p, err
}

// parseDiff reads the output of "git diff" for files that exist before and after.
func parseDiff(diff string) (hunks []hunk, _ error) {
	var file string
	var h *hunk // nil between files
	for line := range strings.Lines(diff) {
		switch {
		case strings.HasPrefix(line, "diff "), strings.HasPrefix(line, "--- a/"):
			h = nil
		case strings.HasPrefix(line, "+++ b/"):
			file = strings.TrimSpace(strings.TrimPrefix(line, "+++ b/"))
		case strings.HasPrefix(line, "@@") && filepath.IsLocal(file):
			hunks = append(hunks, hunk{file: file})
			h = &hunks[len(hunks)-1]
		case h == nil:
		case line[0] == '-':
			h.old += line[1:]
		case line[0] == '+':
			h.new += line[1:]
		default: // an editor may have removed the space of an empty line
			h.old += strings.TrimPrefix(line, " ")
			h.new += strings.TrimPrefix(line, " ")
		}
	}
	if len(hunks) == 0 {
		return nil, errors.New(`it changes no file: put the output of "git diff" below the header`)
	}
	return hunks, nil
}

// apply returns the patched contents of the files below root, by their paths. It changes no file.
func (p Patch) apply(root string) (replay.Overlay, error) {
	files := replay.Overlay{}
	for _, h := range p.hunks {
		text, ok := files[h.file]
		if !ok {
			data, err := os.ReadFile(filepath.Join(root, h.file))
			if err != nil {
				return nil, fmt.Errorf("patch %s no longer applies: %w", p.Name, err)
			}
			text = string(data)
		}
		text = "\n" + text // a hunk begins at the start of a line
		if n := strings.Count(text, "\n"+h.old); n != 1 {
			return nil, fmt.Errorf("patch %s no longer applies: %s has these lines %d times instead of once; write the same fault again:\n%s",
				p.Name, h.file, n, h.old)
		}
		files[h.file] = strings.Replace(text, "\n"+h.old, "\n"+h.new, 1)[1:]
	}
	return files, nil
}
