package clustercopy

import "testing"

func TestZeroInGenericValueDiffers(t *testing.T) {
	with := &entry{body: object{"Name": "a", "Value": map[string]any{"Limits": map[string]any{"on": false}}}}
	without := &entry{body: object{"Name": "a", "Value": map[string]any{}}}
	describeObject(nil, with)
	describeObject(nil, without)
	if action, _ := decide(with, without); action != Update || with.version() == without.version() {
		t.Errorf("the action is %q, and the versions are %s and %s", action, with.version(), without.version())
	}
}
