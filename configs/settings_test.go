package configs

import (
	"errors"
	"fmt"
	"io/fs"
	"testing"

	"consul.internal/internal/fault"
)

// TestPlace checks that the position of an error comes from its key, whatever its text is.
func TestPlace(t *testing.T) {
	s, _ := mustLoad(t, "-dev", "-hcl", "domain = \"d\"\ntls { defaults { ca_file = \"a\" }\nhttps { ca_path = \"b\" } }")
	inHTTPS := func(key string) error { return fault.InKey("tls.https", "%w", fault.InKey(key, "wrong")) }
	for want, err := range map[string]error{
		"flags-0.hcl:1:1: wrong":       fault.InKey("domain", "wrong"),
		"domain: only a text":          errors.New("domain: only a text"),
		"not set":                      fault.InKey("alt_domain", "not set"),
		"flags-0.hcl:2:18: wrong":      inHTTPS("ca_file"),
		"flags-0.hcl:3:9: wrong":       inHTTPS("ca_path"),
		"a\nb\nflags-0.hcl:1:1: c":     errors.Join(errors.New("a"), errors.Join(errors.New("b"), fault.InKey("domain", "c"))),
		"flags-0.hcl:1:1: a because b": fmt.Errorf("%w because %w", fault.InKey("domain", "a"), errors.New("b")),
	} {
		if got := s.Place(err); got.Error() != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if err := s.Place(fault.InKey("domain", "%w", fs.ErrNotExist)); !errors.Is(err, fs.ErrNotExist) || fault.Of(err) != fault.Invalid {
		t.Errorf("%v has lost its cause or its kind", err)
	}
	if err := s.Place(nil); err != nil {
		t.Error(err)
	}
}
