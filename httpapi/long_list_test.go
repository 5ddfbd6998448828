package httpapi

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/memory"
	"consul.internal/model/catalog"
	"consul.internal/model/kv"
	"consul.internal/rpc"
	"consul.internal/test/harness"
)

// inParts returns an answer that passes on a list like a server with little memory, and then ends with err.
func inParts(list []*catalog.Check, err error) func(context.Context, string, any, any) error {
	return func(ctx context.Context, _ string, _, out any) error {
		reply := out.(*rpc.ChecksReply)
		reply.Index = 7
		for reply.Checks = range slices.Chunk(list, 70) {
			if err := rpc.OutletFor(ctx, out).Pass(nil); err != nil {
				return err
			}
		}
		reply.Checks = nil
		return err
	}
}

func longChecks() (list []*catalog.Check) {
	for i := range 300 {
		list = append(list, &catalog.Check{CheckID: fmt.Sprint(i), Output: strings.Repeat("<x>", 1000)})
	}
	return list
}

// wantJSON compares each form of a response with what encoding/json makes of the whole value.
func wantJSON[T any](t *testing.T, s *Server, path string, value []T) {
	t.Helper()
	plain, pretty := harness.Good(json.Marshal(value))(t), append(harness.Good(json.MarshalIndent(value, "", "    "))(t), '\n')
	for query, want := range map[string][]byte{"": plain, "&pretty": pretty} {
		for _, encoding := range []string{"", "gzip"} {
			resp := do(s, "GET", path+query, "", "Accept-Encoding", encoding)
			var body io.Reader = resp.Body
			if encoding == "gzip" {
				body = harness.Good(gzip.NewReader(body))(t)
			}
			if got := harness.Good(io.ReadAll(body))(t); !bytes.Equal(got, want) || resp.Header.Get("X-Consul-Index") != "7" {
				t.Errorf("%s%s with the encoding %q: %d bytes with %v, want %d at index 7", path, query, encoding, len(got), resp.Header, len(want))
			}
		}
	}
	if load := s.Memory.Load(); load.Bytes != 0 {
		t.Errorf("after the responses: %+v, want an empty budget", load)
	}
}

func TestLongListsEqualWholeOnes(t *testing.T) {
	checks := longChecks()
	wantJSON(t, newTestServer(t, &fakeCaller{answer: inParts(checks, nil)}, nil), "/v1/health/state/any?", checks)

	// The first entries are no sample of the others, so the estimate of the size is too low.
	var entries []*kv.Entry
	for i := range 1010 {
		entries = append(entries, &kv.Entry{Key: fmt.Sprint(i), Value: make([]byte, 1+i/1000*200_000)})
	}
	for _, mib := range []int{1, 64} {
		s := newTestServer(t, &fakeCaller{answer: func(_ context.Context, _ string, _, out any) error {
			switch rpc.MetaOf(out).Index = 7; out := out.(type) {
			case *rpc.ChecksReply:
				out.Checks = checks
			case *rpc.EntriesReply:
				out.Entries = entries
			}
			return nil
		}}, nil)
		s.Memory = memory.NewReplies(memory.Plan{Replies: mib << 20})
		wantJSON(t, s, "/v1/health/state/any?", checks)
		wantJSON(t, s, "/v1/kv/?recurse", entries)
		if length := do(s, "GET", "/v1/kv/?recurse", "").Header.Get("Content-Length"); (length != "") != (mib == 64) {
			t.Errorf("Content-Length = %q with a budget of %d MiB, want the whole body in memory only if it fits", length, mib)
		}
	}
}

func TestBrokenListIsNoResponse(t *testing.T) {
	s := newTestServer(t, &fakeCaller{answer: inParts(longChecks(), errors.New("the server is lost"))}, nil)
	listening := httptest.NewServer(s.Handler())
	defer listening.Close()
	for name, client := range map[string]*http.Client{
		"over TCP":   listening.Client(),
		"in process": {Transport: localTransport{handler: s.Handler(), memory: s.Memory}},
	} {
		resp, err := client.Do(harness.Good(http.NewRequestWithContext(t.Context(), "GET", listening.URL+"/v1/health/state/any", nil))(t))
		if err == nil {
			_, err = io.ReadAll(resp.Body)
			_ = resp.Body.Close() // the error of the read is the one to judge
		}
		if err == nil {
			t.Errorf("%s: a list that has broken off was read without an error", name)
		}
	}
}

func TestOnlyAWholeListEndsHTTP10(t *testing.T) {
	for name, c := range map[string]struct {
		copies int // of the checks
		ending error
		stalls bool // the client reads only when the write has timed out
	}{
		"whole":          {copies: 1},
		"lost server":    {copies: 1, ending: errors.New("the server is lost")},
		"stalled reader": {copies: 100, stalls: true},
	} {
		answer, ended := inParts(slices.Repeat(longChecks(), c.copies), c.ending), make(chan struct{})
		s := newTestServer(t, &fakeCaller{answer: func(ctx context.Context, method string, in, out any) error {
			defer close(ended)
			return answer(ctx, method, in, out)
		}}, func(cfg *Config) {
			if cfg.Addrs = []string{"127.0.0.1:0"}; c.stalls {
				cfg.WriteTimeout = 200 * time.Millisecond
			}
		})
		harness.Must(t, s.Open(t.Context()))
		conn := harness.Good(new(net.Dialer).DialContext(t.Context(), "tcp", s.Addrs()[0].String()))(t)
		harness.Good(io.WriteString(conn, "GET /v1/health/state/any HTTP/1.0\r\n\r\n"))(t)
		if c.stalls {
			<-ended
		}
		got, err := io.ReadAll(conn)
		if whole := c.ending == nil && !c.stalls; (err == nil) != whole || (whole && !bytes.HasSuffix(got, []byte("}]"))) {
			t.Errorf("%s: got %d bytes and the error %v; want an orderly end only for a whole list", name, len(got), err)
		}
		harness.Must(t, conn.Close(), s.Close(t.Context()))
	}
}

func TestInProcessListIsLimited(t *testing.T) {
	s := newTestServer(t, &fakeCaller{answer: inParts(longChecks(), nil)}, nil)
	client := &http.Client{Transport: localTransport{handler: s.Handler(), memory: memory.NewReplies(memory.Plan{LargestReply: 2 << 20})}}
	resp, err := client.Do(harness.Good(http.NewRequestWithContext(t.Context(), "GET", "http://localhost/v1/health/state/any", nil))(t))
	if err == nil {
		_ = resp.Body.Close() // the test has failed anyway
	}
	if !errors.Is(err, fault.TooLarge) {
		t.Errorf("a list beyond the limit: %v, want a refusal", err)
	}
}
