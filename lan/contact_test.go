package lan

import (
	"testing"

	"consul.internal/gossip"
)

// TestContactOfRenamedServer checks that a refresh makes no new contact, which would wake KeepContacts and cause the next refresh.
func TestContactOfRenamedServer(t *testing.T) {
	l := &ServerList{contacts: map[string]*contact{}, wake: make(chan struct{}, 1)}
	l.servers.Store(&map[string]Server{})
	refresh := func() *contact {
		var former, present Server
		former.ID, former.Name, former.Status = "id", "former", gossip.StatusLeft
		present.ID, present.Name, present.Status = "id", "present", gossip.StatusFailed
		l.withContacts([]Server{former, present})
		return l.contacts["id"]
	}
	if first, second := refresh(), refresh(); first == nil || first != second {
		t.Errorf("the contact was %p, and then %p", first, second)
	}
}
