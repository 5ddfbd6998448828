package intention

import (
	"errors"
	"testing"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/configentry"
)

// TestUpdateOfADeletedIntention covers an entry that is deleted after the server has found the ID.
func TestUpdateOfADeletedIntention(t *testing.T) {
	_, err := Edit(nil, UpdateByID, &Intention{ID: "gone", SourceName: "web", DestinationName: "db", Action: Allow}, time.Now())
	if !errors.Is(err, fault.NotFound) {
		t.Errorf("got error %v, want NotFound", err)
	}
}

func TestPutRefusesAnotherJWT(t *testing.T) {
	entry := func(provider string) *configentry.Entry {
		e, err := configentry.DecodeJSON([]byte(`{"Kind":"service-intentions","Name":"db","JWT":{"Providers":[{"Name":"` +
			provider + `"}]},"Sources":[{"Name":"web","Action":"allow"}]}`))
		if err != nil {
			t.Fatal(err)
		}
		return e
	}
	for provider, want := range map[string]error{"stored": nil, "other": fault.Invalid} {
		if _, err := Edit(entry("stored"), Put, Of(entry(provider))[0], time.Now()); !errors.Is(err, want) {
			t.Errorf("provider %s: got error %v, want %v", provider, err, want)
		}
	}
}
