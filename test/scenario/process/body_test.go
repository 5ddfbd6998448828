package process_test

import (
	"compress/gzip"
	"context"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestHugeBodies sends bodies of 300 MB to every path in docs/reference/api.md, with a length,
// without one and compressed. The agent must refuse each, and its memory must not grow.
func TestHugeBodies(t *testing.T) {
	harness.Long(t, "bodies of 300 MB")
	harness.Heavy(t)
	page, err := os.ReadFile("../../../docs/reference/api.md")
	if err != nil {
		t.Fatal(err)
	}
	routes := regexp.MustCompile("(?m)^\\| `(/v1/[^`]*)` \\| ([A-Z, ]+) \\|").FindAllStringSubmatch(string(page), -1)
	if len(routes) < 30 {
		t.Fatalf("docs/reference/api.md names only %d paths", len(routes))
	}
	bin, dir, addr := harness.Binary(t), t.TempDir(), harness.Loopback(t)
	p := lab.Spawn(t, bin, addr, dir)
	harness.Await(t, "a leader", func() bool {
		_, err := p.Register("web")
		return err == nil
	})
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	refused := 0
	send := func(method, path string, body io.Reader, length int64, encoding string) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute) // the agent reads a snapshot archive to its end
		defer cancel()
		req, err := http.NewRequestWithContext(ctx, method, "http://"+addr+":8500"+path, body)
		if err != nil {
			t.Fatal(err)
		}
		req.ContentLength = length
		if encoding != "" {
			req.Header.Set("Content-Encoding", encoding)
		}
		r, err := client.Do(req)
		if err != nil {
			// The response can be lost if the agent closes the connection while the client sends.
			if !strings.Contains(err.Error(), "connection reset") && !strings.Contains(err.Error(), "broken pipe") {
				t.Errorf("%s %s failed with %v, want a reply or a closed connection", method, path, err)
			}
			return
		}
		_ = r.Body.Close()
		// A snapshot may have any size, so an invalid one gets the usual status 500.
		noArchive := path == "/v1/snapshot" && r.StatusCode == http.StatusInternalServerError
		if r.StatusCode != http.StatusRequestEntityTooLarge && r.StatusCode != http.StatusBadRequest && !noArchive {
			t.Errorf("%s %s = %s, want 413 or 400", method, path, r.Status)
			return
		}
		refused++
	}
	const size = 300 << 20
	before := lab.RSS(t, p.Cmd.Process.Pid)
	for _, route := range routes {
		path := regexp.MustCompile(":[a-z]+").ReplaceAllString(route[1], "x")
		for method := range strings.SplitSeq(route[2], ", ") {
			send(method, path, io.LimitReader(filler{}, size), size, "")
			send(method, path, io.LimitReader(filler{}, size), -1, "")
			send(method, path, gzipOf(size), -1, "gzip")
		}
	}
	after := lab.RSS(t, p.Cmd.Process.Pid)
	t.Logf("%d paths, %d answers 413 or 400, RSS from %d to %d KiB", len(routes), refused, before, after)
	if after-before > 10<<10 {
		t.Errorf("memory rose by %d KiB, at most 10 MiB", after-before)
	}
	if refused < len(routes) {
		t.Errorf("only %d requests were answered", refused)
	}
	if _, err := p.Register("after"); err != nil {
		t.Errorf("after the flood: %v", err)
	}
}

// filler is an endless reader of spaces, which are valid JSON so far.
type filler struct{}

func (filler) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = ' '
	}
	return len(b), nil
}

// gzipOf returns a gzip stream that decompresses to size bytes.
func gzipOf(size int64) io.Reader {
	r, w := io.Pipe()
	go func() {
		z := gzip.NewWriter(w)
		_, err := io.Copy(z, io.LimitReader(filler{}, size))
		if err == nil {
			err = z.Close()
		}
		_ = w.CloseWithError(err) // never fails
	}()
	return r
}
