package warning

import (
	"net/http"
	"slices"
	"strings"
	"testing"
)

func TestListFitsInHeaders(t *testing.T) {
	var l List
	for range 1000 {
		l.Addf("a\r\n\x1b%s", strings.Repeat("ü", 1000))
	}
	h := http.Header{}
	l.AddTo(h)
	var wire strings.Builder
	if err := h.Write(&wire); err != nil || wire.Len() > 3500 {
		t.Errorf("%d bytes, %v", wire.Len(), err)
	}
	if !slices.Equal(From(h), l) || !strings.HasPrefix(string(l[0]), "a???ü") || l[len(l)-1] != "further warnings are left out" {
		t.Errorf("sent %q, received %q", l, From(h))
	}
}
