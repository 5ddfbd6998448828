package httpapi

import (
	"bufio"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/httpapi/edge"
)

func shortTimeouts(c *Config) {
	c.HeaderTimeout, c.BodyTimeout, c.WriteTimeout, c.IdleTimeout = 2*time.Second, 3*time.Second, 4*time.Second, 5*time.Second
}

const getLeader = "GET /v1/status/leader HTTP/1.1\r\nHost: localhost\r\n\r\n"

// TestConfiguredTimeouts checks after which fake time the server gives up on a client that stalls.
func TestConfiguredTimeouts(t *testing.T) {
	for name, tt := range map[string]struct {
		sent string
		want time.Duration
	}{
		"headers": {"GET / HTTP/1.1\r\n", 2 * time.Second},
		"body":    {putKey + "9\r\n\r\n", 3 * time.Second},
		"idle":    {getLeader, 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newTestServer(t, &fakeCaller{}, shortTimeouts)
				c, start := dialogWith(t, s, s.Handler()), time.Now()
				if _, err := io.WriteString(c, tt.sent); err != nil {
					t.Fatal(err)
				}
				if name == "body" {
					_, _ = c.Read(make([]byte, 1)) // the refusal
				} else {
					_, _ = io.Copy(io.Discard, c)
				}
				if got := time.Since(start); got != tt.want {
					t.Errorf("the server gave up after %s, want %s", got, tt.want)
				}
			})
		})
	}
}

// TestWriteTimeout checks that the timeouts spare a request that blocks for an hour, and that the write timeout starts with the response.
func TestWriteTimeout(t *testing.T) {
	for delay, want := range map[time.Duration]bool{3 * time.Second: true, 5 * time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			s := newTestServer(t, &fakeCaller{}, shortTimeouts)
			c := dialogWith(t, s, s.front(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				select {
				case <-time.After(time.Hour):
				case <-r.Context().Done():
					t.Error("the blocking request was canceled")
				}
				edge.Plain(w, http.StatusOK, "done")
			})))
			if _, err := io.WriteString(c, putKey+"1\r\n\r\nx"); err != nil {
				t.Fatal(err)
			}
			<-time.After(time.Hour + delay)
			if _, err := http.ReadResponse(bufio.NewReader(c), nil); (err == nil) != want {
				t.Errorf("reading the response %s after its start: error %v, want success %t", delay, err, want)
			}
		})
	}
}

func TestHeaderTimeoutOnHTTPS(t *testing.T) {
	for header, want := range map[time.Duration]time.Duration{0: 20 * time.Second, time.Second: time.Second, time.Minute: 20 * time.Second} {
		c := Config{HeaderTimeout: header, HandshakeTimeout: 20 * time.Second}
		if _, got := c.headerTimeouts(); got != want {
			t.Errorf("with a header timeout of %s, HTTPS has %s, want %s", header, got, want)
		}
	}
}

// TestMaxBodySize checks that a reload lowers and raises the limit, and that KV values keep their own limit.
func TestMaxBodySize(t *testing.T) {
	s := newTestServer(t, &fakeCaller{}, nil)
	for _, tt := range []struct {
		limit   int64
		path    string
		size    int
		refused bool
	}{
		{100, "/v1/catalog/register", 100, false},
		{100, "/v1/catalog/register", 101, true},
		{100, "/v1/kv/k", 101, false},
		{2 * maxBody, "/v1/catalog/register", maxBody + 1, false},
	} {
		cfg := *s.config()
		cfg.MaxBodySize = tt.limit
		if err := s.Reload(cfg); err != nil {
			t.Fatal(err)
		}
		w := httptest.NewRecorder()
		body := strings.NewReader(strings.Repeat(" ", tt.size-2) + "{}")
		s.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodPut, "http://localhost"+tt.path, body))
		refused := w.Code == http.StatusRequestEntityTooLarge
		if refused != tt.refused || refused != strings.Contains(w.Body.String(), "limits.http_max_request_body_size") {
			t.Errorf("%+v: got %d %s", tt, w.Code, w.Body)
		}
	}
}
