package judge

import "testing"

func TestRareKindsExist(t *testing.T) {
	for _, name := range rareKinds() {
		if _, known := kindNamed(name); !known {
			t.Errorf("rareKinds has %q, which is no kind of step", name)
		}
	}
}
