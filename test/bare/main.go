// Command bare is the lower bound of the HTTP benchmarks. It fetches URLs from an agent once, and then serves the same
// headers and bytes at the same paths with net/http alone.
//
//	bare ADDRESS URL...
//
// A request with the parameter "index" waits for the next PUT, as a blocking query does.
package main

import (
	"io"
	"log"
	"maps"
	"net/http"
	"os"
	"strings"
	"sync"
)

type response struct {
	header http.Header
	body   []byte
}

type server struct {
	responses map[string]response // by path

	mu      sync.Mutex
	changed chan struct{}
}

func main() {
	s := &server{responses: map[string]response{}, changed: make(chan struct{})}
	for _, url := range os.Args[2:] {
		if err := s.fetch(url); err != nil {
			log.Fatal(err)
		}
	}
	log.Fatal(http.ListenAndServe(os.Args[1], s))
}

// fetch records a response as Go's client gets it, which is compressed if it is large.
func (s *server) fetch(url string) error {
	req, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	req.Header.Set("Accept-Encoding", "gzip")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	resp.Header.Del("Date") // net/http adds both
	resp.Header.Del("Content-Length")
	s.responses[req.URL.Path] = response{resp.Header, body}
	return err
}

func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.Method == http.MethodPut:
		s.mu.Lock()
		close(s.changed)
		s.changed = make(chan struct{})
		s.mu.Unlock()
	case strings.Contains(r.URL.RawQuery, "index="):
		s.mu.Lock()
		changed := s.changed
		s.mu.Unlock()
		select {
		case <-changed:
		case <-r.Context().Done():
		}
	}
	recorded := s.responses[r.URL.Path]
	maps.Copy(w.Header(), recorded.header)
	_, _ = w.Write(recorded.body) // an error means that the client has disconnected
}
