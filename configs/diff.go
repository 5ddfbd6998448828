package configs

import (
	"reflect"
	"slices"
	"strings"

	"consul.internal/internal/hclconf"
)

// Diff returns the keys whose values differ between two configurations, and the subset of those
// keys that require a restart. Unimplemented keys never require a restart.
func Diff(old, new *Settings) (changed, needRestart []string) {
	keys := map[string]Key{}
	for _, k := range Keys() {
		keys[k.Name] = k
	}
	add := func(name string) {
		changed = append(changed, name)
		if k := keys[name]; k.Built && !k.Reload {
			needRestart = append(needRestart, name)
		}
	}
	if old.Dev != new.Dev {
		changed, needRestart = append(changed, "-dev"), append(needRestart, "-dev")
	}
	compare("", reflect.ValueOf(old.effective), reflect.ValueOf(new.effective), add)
	if !reflect.DeepEqual(old.Definitions.Services, new.Definitions.Services) {
		add("services")
	}
	if !reflect.DeepEqual(old.Definitions.Checks, new.Definitions.Checks) {
		add("checks")
	}
	if !reflect.DeepEqual(old.Definitions.Watches, new.Definitions.Watches) {
		add("watches")
	}
	slices.Sort(changed)
	slices.Sort(needRestart)
	return changed, needRestart
}

// Applied returns the changed keys that take effect on reload.
func Applied(old, new *Settings) []string {
	changed, _ := Diff(old, new)
	var applied []string
	for _, k := range Keys() {
		if k.Built && k.Reload && !k.Ignored && slices.Contains(changed, k.Name) {
			applied = append(applied, k.Name)
		}
	}
	return applied
}

// compare calls add for each key whose value differs between a and b. It skips services, checks
// and watches, which may differ only in their file positions.
func compare(path string, a, b reflect.Value, add func(string)) {
	for _, f := range hclconf.Fields(a.Type()) {
		name, _, _ := strings.Cut(f.Tag.Get("hcl"), ",")
		definitions := path == "" && (name == "services" || name == "checks" || name == "watches")
		if name == "" || definitions {
			continue
		}
		x, y := a.FieldByIndex(f.Index), b.FieldByIndex(f.Index)
		if x.Kind() == reflect.Struct {
			compare(path+name+".", x, y, add)
			continue
		}
		if !reflect.DeepEqual(x.Interface(), y.Interface()) {
			add(path + name)
		}
	}
}
