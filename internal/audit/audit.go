// Package audit logs HTTP requests and DNS updates. It writes one JSON line to every configured file when an
// HTTP request begins and another when it completes. Writing never delays a request: if the disk
// cannot keep up, lines are dropped, counted and reported in the agent's log. Tokens are
// identified by their accessor ID, never by their secret.
package audit

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"consul.internal/internal/logx"
	"consul.internal/internal/rotate"
	"github.com/hashicorp/go-uuid"
	"go.uber.org/zap"
)

// Sink configures an audit log file and its rotation.
type Sink struct {
	Name           string
	Path           string
	Mode           fs.FileMode
	RotateDuration time.Duration // 0 disables rotation by age
	RotateBytes    int           // 0 disables rotation by size
	RotateMaxFiles int           // 0 keeps all rotated files
}

type Deps struct {
	// Accessor returns the accessor ID for a token secret, or "" if there is no such token.
	// It may have to query a server.
	Accessor func(ctx context.Context, secret string) string
	// Name returns the name of a token that Accessor has just resolved, or "". It is optional, and does not wait.
	Name func(secret string) string
	Log  *zap.Logger
	// Dropped is called with the number of lines that were not written.
	Dropped func(n uint64)
}

// Log writes audit events to all configured sinks.
type Log struct {
	deps  Deps
	sinks []*logx.Sink
	slow  atomic.Int64 // accessor lookups are skipped until this time, in Unix nanoseconds
	files []*rotate.File
}

// Open returns a Log that writes to sinks. If any file fails to open, Open closes the rest.
func Open(sinks []Sink, deps Deps) (*Log, error) {
	l := &Log{deps: deps}
	for _, s := range sinks {
		f, err := rotate.Open(rotate.Config{
			Path: s.Path, Mode: s.Mode, MaxAge: s.RotateDuration, MaxBytes: int64(s.RotateBytes), Keep: s.RotateMaxFiles,
		})
		if err != nil {
			return nil, errors.Join(fmt.Errorf("audit.sink %q: %w", s.Name, err), l.Close())
		}
		l.files = append(l.files, f)
		l.sinks = append(l.sinks, logx.NewSink(&teller{l, s.Name, f, false}, func(dropped uint64) []byte {
			deps.Dropped(dropped)
			deps.Log.Error("lines of the audit log were lost, because its file could not be written fast enough; "+
				"put it on a faster disk", zap.String("sink", s.Name), zap.Uint64("lost_lines", dropped))
			line, _ := json.Marshal(lossRecord{time.Now(), "audit", dropped}) // plain values always encode
			return append(line, '\n')
		}))
	}
	return l, nil
}

// lossRecord is the audit record that reports how many lines were dropped.
type lossRecord struct {
	CreatedAt time.Time `json:"created_at"`
	EventType string    `json:"event_type"`
	Lost      uint64    `json:"lost_lines"`
}

// teller writes to a sink's file and logs the first error in each run of failed writes.
type teller struct {
	l      *Log
	name   string
	file   *rotate.File
	failed bool // the last write failed
}

func (t *teller) Write(p []byte) (int, error) {
	n, err := t.file.Write(p)
	if err != nil && !t.failed {
		t.l.deps.Log.Error(
			"the audit log cannot be written; its lines are lost until this works again: "+
				"check the disk and permissions of the sink's path", zap.String("sink", t.name), zap.Error(err))
	}
	t.failed = err != nil
	return n, err
}

// Close flushes buffered lines and closes the files.
func (l *Log) Close() error {
	var errs []error
	for _, s := range l.sinks {
		errs = append(errs, s.Close())
	}
	for _, f := range l.files {
		errs = append(errs, f.Close())
	}
	return errors.Join(errs...)
}

// event is one line of the log, in Consul's audit log format.
type event struct {
	CreatedAt time.Time `json:"created_at"`
	EventType string    `json:"event_type"`
	Payload   payload   `json:"payload"`
}

type payload struct {
	ID        string    `json:"id"` // the same in both lines of a request
	Version   string    `json:"version"`
	Type      string    `json:"type"`
	Timestamp time.Time `json:"timestamp"` // when the request began
	Auth      auth      `json:"auth"`
	Request   request   `json:"request"`
	Response  *response `json:"response,omitempty"`
	Stage     string    `json:"stage"`
}

type auth struct {
	Accessor   string `json:"accessor_id"`
	Name       string `json:"name,omitempty"`
	Key        string `json:"tsig_key,omitempty"`
	Invitation string `json:"invitation,omitempty"`
}

type request struct {
	Operation  string   `json:"operation"`
	Endpoint   string   `json:"endpoint"`
	Query      string   `json:"query,omitempty"`
	RemoteAddr string   `json:"remote_addr"`
	UserAgent  string   `json:"user_agent"`
	Host       string   `json:"host"`
	Zone       string   `json:"zone,omitempty"`
	Names      []string `json:"names,omitempty"`
}

type response struct {
	Status   string  `json:"status"`
	Duration float64 `json:"duration_ms"`
	Outcome  string  `json:"outcome,omitempty"`
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

const (
	// maxText caps each client-supplied string, in bytes, so that a line is never truncated.
	maxText = 600
	// askTimeout is how long a request may wait for its token's accessor ID. After a timeout,
	// lookups are skipped for askPause: the servers are presumably unreachable, and requests
	// that do not need a server must not be delayed.
	askTimeout = 100 * time.Millisecond
	askPause   = 5 * time.Second
)

// who describes the token with a secret. The result is empty if the lookup times out or is skipped.
func (l *Log) who(ctx context.Context, secret string) (a auth) {
	if time.Now().UnixNano() < l.slow.Load() {
		return a
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), askTimeout)
	defer cancel()
	if a.Accessor = l.deps.Accessor(ctx, secret); a.Accessor != "" && l.deps.Name != nil {
		a.Name = bounded(l.deps.Name(secret))
	}
	if ctx.Err() != nil {
		l.slow.Store(time.Now().Add(askPause).UnixNano())
	}
	return a
}

func bounded(s string) string {
	if len(s) > maxText {
		s = s[:maxText] + "..."
	}
	return s
}

// Entry is a request in progress. A nil Entry does nothing.
type Entry struct {
	l      *Log
	secret string
	e      event
}

// Begin logs the start of request r, whose token is secret. On a nil Log it returns nil.
func (l *Log) Begin(r *http.Request, secret string) *Entry {
	if l == nil {
		return nil
	}
	id, err := uuid.GenerateUUID()
	if err != nil {
		id = "" // on error, log the event without an ID
	}
	now := time.Now()
	e := &Entry{l, secret, event{now, "audit", payload{
		ID: id, Version: "1", Type: "HTTPEvent", Timestamp: now, Auth: l.who(r.Context(), secret),
		Request: request{
			Operation: bounded(r.Method), Endpoint: bounded(Path(r.URL.Path, secret)),
			Query: bounded(queryOf(r.URL)), RemoteAddr: r.RemoteAddr,
			UserAgent: bounded(r.UserAgent()), Host: bounded(r.Host),
		},
		Stage: "OperationStart",
	}}}
	e.write()
	return e
}

// End logs the completion of the request with the given HTTP status.
func (e *Entry) End(status int) {
	if e == nil {
		return
	}
	e.e.CreatedAt = time.Now()
	took := e.e.CreatedAt.Sub(e.e.Payload.Timestamp)
	e.e.Payload.Stage = "OperationComplete"
	if e.e.Payload.Auth.Accessor == "" { // handling the request may have resolved the token
		e.e.Payload.Auth = e.l.who(context.Background(), e.secret)
	}
	e.e.Payload.Response = &response{Status: strconv.Itoa(status), Duration: milliseconds(took)}
	e.write()
}

func (e *Entry) write() {
	line, err := json.Marshal(&e.e)
	if err != nil { // unreachable: an event always encodes
		e.l.deps.Log.Error("bug: a line of the audit log could not be encoded; please report this", zap.Error(err))
		return
	}
	line = append(line, '\n')
	for _, s := range e.l.sinks {
		_, _ = s.Write(line) // the sink counts what it drops
	}
}

// secretPaths returns the path prefixes that are followed by a token secret.
func secretPaths() []string {
	return []string{"/v1/acl/info/", "/v1/acl/destroy/", "/v1/acl/clone/"}
}

// Path redacts secrets in a URL path. The legacy ACL endpoints take a secret in the path, and
// clients sometimes put one there by mistake. Under /v1/acl a secret is indistinguishable from
// an ID, so only the first group of each UUID is shown.
func Path(path, secret string) string {
	for _, prefix := range secretPaths() {
		if rest, ok := strings.CutPrefix(path, prefix); ok && rest != "" {
			return prefix + hidden
		}
	}
	if aboutACLs(path) {
		path = shortIDs(path)
	}
	if secret != "" {
		path = strings.ReplaceAll(path, secret, hidden)
	}
	return path
}

// Text redacts the UUIDs in an error message if Path would redact those in the request path.
func Text(path, text string) string {
	if aboutACLs(path) {
		return shortIDs(text)
	}
	return text
}

func aboutACLs(path string) bool {
	return strings.HasPrefix(path, "/v1/acl/") || (strings.HasPrefix(path, "/ui/") && strings.Contains(path, "/acls/"))
}

// longID matches a UUID (an ID or a secret) and captures its first group.
var longID = regexp.MustCompile(`\b([0-9a-fA-F]{8})(?:-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}\b`)

func shortIDs(text string) string { return longID.ReplaceAllString(text, "$1-"+hidden) }

// hidden is the placeholder for a redacted secret.
const hidden = "<hidden>"

// queryOf returns u's query string with the token redacted. A malformed query is replaced
// entirely, since it may contain a token.
func queryOf(u *url.URL) string {
	q, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return "<unreadable>"
	}
	return Query(u.Path, q)
}

// Query encodes the parameters of a request without their secrets. It modifies q. Other requests than the return from an identity
// provider use "state" as a filter.
func Query(path string, q url.Values) string {
	secrets := []string{"token"}
	if q.Has("code") || strings.Contains(path, "/oidc/") {
		secrets = append(secrets, "code", "state")
	}
	for _, name := range secrets {
		if q.Has(name) {
			q.Set(name, hidden)
		}
	}
	return q.Encode()
}
