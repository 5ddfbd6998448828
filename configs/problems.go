package configs

import (
	"errors"
	"strings"
)

// problemList is an error that keeps its problems apart from the headings and bullets of its text.
type problemList struct {
	error
	problems []string
}

func (e problemList) Unwrap() error { return e.error }

// joinProblems is like errors.Join, but keeps the single problems for Problems.
func joinProblems(errs []error) error {
	list := problemList{error: errors.Join(errs...)}
	for _, err := range errs {
		if parse, ok := errors.AsType[*parseError](err); ok {
			err = parse.err
		}
		list.problems = append(list.problems, err.Error())
	}
	return list
}

// Problems returns the lines of an error from Resolve, without headings and bullets.
func Problems(err error) (lines []string) {
	text := err.Error()
	if list, ok := errors.AsType[problemList](err); ok {
		text = strings.Join(list.problems, "\n")
	}
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}
