package configs

import (
	"errors"
	"fmt"

	"consul.internal/internal/hclconf"
)

const (
	// CheckedHere ends a warning that may not apply on a different machine.
	CheckedHere = " (checked on this machine)"
	// SkippedFile begins a warning about a file that the agent does not read.
	SkippedFile = "skipping file "
)

// findings collects errors and warnings with their positions.
type findings struct {
	where     hclconf.Positions
	checkOnly bool
	errs      []string
	passing   int // number of errs that are transient, so they may clear without a configuration change
	warnings  []string
	said      map[string]bool // messages already reported
}

func (f *findings) fresh(msg string) bool {
	if f.said == nil {
		f.said = map[string]bool{}
	}
	again := f.said[msg]
	f.said[msg] = true
	return !again
}

// at returns key's source position formatted as a message prefix, or "" if no source sets key.
func (f *findings) at(key string) string {
	if rng, ok := f.where[key]; ok {
		return hclconf.Place(rng) + ": "
	}
	return ""
}

// first returns the first of keys that is explicitly set, or keys[0] if none is.
func (f *findings) first(keys ...string) string {
	for _, key := range keys {
		if _, ok := f.where[key]; ok {
			return key
		}
	}
	return keys[0]
}

func (f *findings) errorf(key, format string, args ...any) {
	msg := f.at(key) + fmt.Sprintf(format, args...)
	if f.fresh(msg) {
		f.errs = append(f.errs, msg)
	}
}

// passingf records a transient error: one caused by the machine's current state rather than by the configuration.
func (f *findings) passingf(key, format string, args ...any) {
	before := len(f.errs)
	f.errorf(key, format, args...)
	f.passing += len(f.errs) - before
}

func (f *findings) warnf(key, format string, args ...any) {
	msg := f.at(key) + fmt.Sprintf(format, args...)
	if f.fresh(msg) {
		f.warnings = append(f.warnings, msg)
	}
}

// network records a problem with this machine's network setup. The problem is a warning in
// CheckOnly mode and an error otherwise.
func (f *findings) network(key, format string, args ...any) {
	if f.checkOnly {
		f.warnf(key, "%s", fmt.Sprintf(format, args...)+CheckedHere)
		return
	}
	f.passingf(key, format, args...)
}

func (f *findings) err() error {
	switch len(f.errs) {
	case 0:
		return nil
	case 1:
		return errors.New(f.errs[0])
	}
	return problemList{errors.New(counted(f.errs)), f.errs}
}
