// Package audit logs requests over HTTP: one line of JSON when a request begins and one
// when it is answered, in every configured file. It never delays a request: what a slow
// disk cannot take is dropped, counted and reported in the agent's log. Tokens are
// named by their accessor ID, never by their secret.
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

// Sink is one file.
type Sink struct {
	Name           string
	Path           string
	Mode           fs.FileMode
	RotateDuration time.Duration // 0 = not by age
	RotateBytes    int           // 0 = not by size
	RotateMaxFiles int           // 0 = all are kept
}

// Deps of a Log.
type Deps struct {
	// Accessor returns the accessor ID of a secret, "" if there is no such token. It
	// may have to ask a server.
	Accessor func(ctx context.Context, secret string) string
	Log      *zap.Logger
	// Dropped is called with the number of lines that were not written; optional.
	Dropped func(n uint64)
}

// Log is an audit log.
type Log struct {
	deps  Deps
	sinks []*logx.Sink
	slow  atomic.Int64 // until then no accessor is looked up; Unix time in nanoseconds
	files []*rotate.File
}

// Open opens every file, or none.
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
			if deps.Dropped != nil {
				deps.Dropped(dropped)
			}
			deps.Log.Error("lines of the audit log were lost, because its file could not be written fast enough; put it on a faster disk", zap.String("sink", s.Name), zap.Uint64("lost_lines", dropped))
			line, _ := json.Marshal(lost{time.Now(), "audit", dropped}) // plain values always encode
			return append(line, '\n')
		}))
	}
	return l, nil
}

// lost is the line about lines that could not be written.
type lost struct {
	CreatedAt time.Time `json:"created_at"`
	EventType string    `json:"event_type"`
	Lost      uint64    `json:"lost_lines"`
}

// teller logs once when a file cannot be written.
type teller struct {
	l      *Log
	name   string
	file   *rotate.File
	failed bool // the last write failed
}

func (t *teller) Write(p []byte) (int, error) {
	n, err := t.file.Write(p)
	if err != nil && !t.failed {
		t.l.deps.Log.Error("the audit log cannot be written; its lines are lost until this works again: check the disk and permissions of the sink's path", zap.String("sink", t.name), zap.Error(err))
	}
	t.failed = err != nil
	return n, err
}

// Close writes the waiting lines and closes the files.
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

// event is a line, in the known format of such logs.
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
	Accessor string `json:"accessor_id"`
}

type request struct {
	Operation  string `json:"operation"`
	Endpoint   string `json:"endpoint"`
	Query      string `json:"query,omitempty"`
	RemoteAddr string `json:"remote_addr"`
	UserAgent  string `json:"user_agent"`
	Host       string `json:"host"`
}

type response struct {
	Status   string  `json:"status"`
	Duration float64 `json:"duration_ms"`
}

const (
	// maxText limits each text from a client, so that a line is never cut.
	maxText = 600
	// askTimeout is how long a request may wait for the accessor ID of its token. After
	// a timeout no accessor is looked up for askPause: the servers are away then, and
	// requests that do not need them must not wait.
	askTimeout = 100 * time.Millisecond
	askPause   = 5 * time.Second
)

// who returns the accessor ID of a secret, "" if it is not known in time.
func (l *Log) who(ctx context.Context, secret string) string {
	if time.Now().UnixNano() < l.slow.Load() {
		return ""
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), askTimeout)
	defer cancel()
	accessor := l.deps.Accessor(ctx, secret)
	if ctx.Err() != nil {
		l.slow.Store(time.Now().Add(askPause).UnixNano())
	}
	return accessor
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

// Begin logs that a request with a secret arrived. A nil Log does nothing.
func (l *Log) Begin(r *http.Request, secret string) *Entry {
	if l == nil {
		return nil
	}
	id, err := uuid.GenerateUUID()
	if err != nil {
		id = "" // the line matters more than its ID
	}
	now := time.Now()
	e := &Entry{l, secret, event{now, "audit", payload{
		ID: id, Version: "1", Type: "HTTPEvent", Timestamp: now, Auth: auth{l.who(r.Context(), secret)},
		Request: request{
			Operation: bounded(r.Method), Endpoint: bounded(Path(r.URL.Path, secret)), Query: bounded(queryOf(r.URL)), RemoteAddr: r.RemoteAddr,
			UserAgent: bounded(r.UserAgent()), Host: bounded(r.Host),
		},
		Stage: "OperationStart",
	}}}
	e.write()
	return e
}

// End logs the status of the reply.
func (e *Entry) End(status int) {
	if e == nil {
		return
	}
	e.e.CreatedAt = time.Now()
	took := e.e.CreatedAt.Sub(e.e.Payload.Timestamp)
	e.e.Payload.Stage = "OperationComplete"
	if e.e.Payload.Auth.Accessor == "" { // the server that performed the request may have found it
		e.e.Payload.Auth.Accessor = e.l.who(context.Background(), e.secret)
	}
	e.e.Payload.Response = &response{strconv.Itoa(status), float64(took.Microseconds()) / 1000}
	e.write()
}

func (e *Entry) write() {
	line, err := json.Marshal(&e.e)
	if err != nil { // its encoding cannot fail
		e.l.deps.Log.Error("bug: a line of the audit log could not be encoded; please report this", zap.Error(err))
		return
	}
	line = append(line, '\n')
	for _, s := range e.l.sinks {
		_, _ = s.Write(line) // the sink counts what it drops
	}
}

// secretPaths are the paths whose next part is a secret.
func secretPaths() []string {
	return []string{"/v1/acl/info/", "/v1/acl/destroy/", "/v1/acl/clone/"}
}

// Path removes secrets from a path: the older ACL endpoints have them there, and
// clients sometimes write tokens there by mistake. Below /v1/acl a secret looks like an
// ID, so only the first part of IDs is shown.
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

// Text removes from an error text what Path hides in the request's path.
func Text(path, text string) string {
	if aboutACLs(path) {
		return shortIDs(text)
	}
	return text
}

func aboutACLs(path string) bool {
	return strings.HasPrefix(path, "/v1/acl/") || strings.HasPrefix(path, "/ui/") && strings.Contains(path, "/acls/")
}

// longID matches an ID or a secret, with its first part.
var longID = regexp.MustCompile(`\b([0-9a-fA-F]{8})(?:-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}\b`)

func shortIDs(text string) string { return longID.ReplaceAllString(text, "$1-"+hidden) }

// hidden replaces a secret.
const hidden = "<hidden>"

// queryOf returns a request's query without its token. Unreadable parts are left out,
// since they may have a token.
func queryOf(u *url.URL) string {
	q, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return "<unreadable>"
	}
	if q.Has("token") {
		q.Set("token", hidden)
	}
	return q.Encode()
}
