package catalog

import (
	"reflect"
	"testing"
)

func TestWithoutSecrets(t *testing.T) {
	for _, c := range []struct{ given, want CheckDefinition }{
		{CheckDefinition{HTTP: "http://db/ok?k=s3cret"}, CheckDefinition{HTTP: "http://db/ok?<hidden>"}},
		{CheckDefinition{HTTP: "http://db/ok#s3cret"}, CheckDefinition{HTTP: "http://db/ok?<hidden>"}},
		{CheckDefinition{HTTP: "http://u:s3cret@db/ok"}, CheckDefinition{HTTP: "http://u:***@db/ok"}},
		{CheckDefinition{HTTP: "http://s3cret@db/ok"}, CheckDefinition{HTTP: "http://***@db/ok"}},
		{CheckDefinition{Body: "s3cret"}, CheckDefinition{Body: HiddenValue}},
		{CheckDefinition{Header: map[string][]string{"A": {"1", "2"}}}, CheckDefinition{Header: map[string][]string{"A": {HiddenValue}}}},
	} {
		got := (&Check{Definition: c.given}).WithoutSecrets().Definition
		if !reflect.DeepEqual(got, c.want) || !got.HasPlaceholder() {
			t.Errorf("WithoutSecrets(%+v) = %+v, want %+v, which has a placeholder", c.given, got, c.want)
		}
		if !c.given.HasSecrets() || c.given.HasPlaceholder() {
			t.Errorf("%+v must have secrets and no placeholder, also after WithoutSecrets", c.given)
		}
	}
	if plain := (CheckDefinition{HTTP: "http://db/@home"}); plain.HasSecrets() {
		t.Errorf("%+v has secrets", plain)
	}
}
