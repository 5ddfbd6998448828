package configs

import (
	"cmp"
	"fmt"
	"path/filepath"
	"reflect"

	"consul.internal/internal/hclconf"
)

const (
	// PackagedFile is the package's file in the configuration directory.
	PackagedFile = "agent.hcl"
	// EnrolmentFile is the file of "consul init" and "consul enroll". It sorts after PackagedFile, and so overrides it.
	EnrolmentFile = "enrolment.hcl"
)

// assignment is the value that one source gives to a key that is no list, map or block.
type assignment struct {
	key, value string
	at         hclconf.Range
}

// warnOverridden warns of the values on an enrolled machine that a later source replaces, unless the operator has named
// both files, and so has chosen their order. The warnings omit the values, which may be secrets.
func (l *loader) warnOverridden() {
	if _, enrolled := l.where["identity_dir"]; !enrolled {
		return
	}
	packaged, last := packagedValues(), map[string]assignment{}
	for _, a := range l.assignments {
		last[a.key] = a
	}
	for _, a := range l.assignments {
		winner, name := last[a.key], filepath.Base(a.at.Filename)
		original, isPackaged := packaged[a.key]
		byFile := winner.at.Start.Line > 0
		switch {
		case a.value == winner.value:
		case byFile && name != PackagedFile && name != EnrolmentFile && filepath.Base(winner.at.Filename) != EnrolmentFile:
		case name == PackagedFile && isPackaged && a.value == original:
		case name == EnrolmentFile && byFile: // a later file is the way to change its keys
		default:
			remedy := cmp.Or(identityRemedy(a.key), "set it there")
			l.warn(a.at, fmt.Sprintf("%s has no effect, because %s overrides it: %s", a.key, hclconf.Place(winner.at), remedy))
		}
	}
}

func packagedValues() map[string]string {
	values := map[string]string{}
	f, set := builtin(PackagedFile, packagedText)
	m := &merger{set: set, assigned: func(key, value string) { values[key] = value }}
	m.merge("", reflect.ValueOf(new(file)).Elem(), reflect.ValueOf(f))
	return values
}
