package edge

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/klauspost/compress/gzip"

	"consul.internal/internal/memory"
	"consul.internal/test/harness"
)

// largestWrite records a response, and the length of its longest write.
type largestWrite struct {
	*httptest.ResponseRecorder
	bytes int
}

func (w *largestWrite) Write(data []byte) (int, error) {
	w.bytes = max(w.bytes, len(data))
	return w.ResponseRecorder.Write(data)
}

func TestLongValuesAreSentInParts(t *testing.T) {
	type item struct {
		Text   string
		Value  []byte
		None   []string
		Empty  []string
		Labels map[string]string
		Raw    json.RawMessage
	}
	one := item{"<a> & \u2028 \xff", make([]byte, 1000), nil, []string{}, map[string]string{"b": "", "a": ""}, json.RawMessage(`{ "a": [ ] }`)}
	for _, n := range []int{40, 1000} {
		items := slices.Repeat([]item{one}, n)
		for name, v := range map[string]any{"list": items, "object": struct{ Results, Errors []item }{Results: items}} {
			for _, c := range []struct{ query, encoding string }{{"", ""}, {"?pretty", ""}, {"", "gzip"}} {
				r, w := httptest.NewRequest(http.MethodGet, "/"+c.query, nil), &largestWrite{ResponseRecorder: httptest.NewRecorder()}
				r.Header.Set("Accept-Encoding", c.encoding)
				harness.Must(t, new(Base).Answer(w, r, v))
				var body io.Reader = w.Body
				if c.encoding != "" {
					body = harness.Good(gzip.NewReader(body))(t)
				}
				got, want := harness.Good(io.ReadAll(body))(t), harness.Good(Encode(t.Context(), v, c.query != ""))(t)
				if !bytes.Equal(got, want) || w.bytes > memory.Small*5/4 {
					t.Errorf("%s of %d items with %+v: got %d bytes in writes of up to %d, %.200q; want %d in parts, %.200q",
						name, n, c, len(got), w.bytes, got, len(want), want)
				}
			}
		}
	}
}
