package generic_test

import (
	"fmt"
	"testing"

	"consul.internal/model/generic"
)

func TestCheckRoom(t *testing.T) {
	for size, room := range map[int]int{10: generic.MaxObjects, 4096: generic.MaxBytes / 4096} {
		var all []*generic.Object
		for i := range room + 1 {
			all = append(all, &generic.Object{Name: fmt.Sprintf("%05d", i), Value: make([]byte, size-5)})
		}
		if replaced, added := generic.CheckRoom(all[:room], all[0]), generic.CheckRoom(all[:room], all[room]); replaced != nil || added == nil {
			t.Errorf("%d objects of %d bytes: a change gets %v, and one more gets %v", room, size, replaced, added)
		}
	}
}
