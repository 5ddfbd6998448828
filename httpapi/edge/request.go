package edge

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// Has reports whether r has the named query parameter.
func Has(r *http.Request, name string) bool {
	_, ok := parameter(r, name)
	return ok
}

// Parameter returns the value of the named query parameter, or "" if it is absent.
func Parameter(r *http.Request, name string) string {
	v, _ := parameter(r, name)
	return v
}

// parameter returns the same value as url.URL.Query().Get, without building a map. The
// map would cost more than the rest of a small response, and every blocking query would
// keep one.
func parameter(r *http.Request, name string) (string, bool) {
	for pair := range strings.SplitSeq(r.URL.RawQuery, "&") {
		if pair == "" || strings.Contains(pair, ";") {
			continue // url.ParseQuery ignores these too
		}
		k, v, _ := strings.Cut(pair, "=")
		if k, err := url.QueryUnescape(k); err != nil || k != name {
			continue
		}
		if v, err := url.QueryUnescape(v); err == nil {
			return v, true
		}
	}
	return "", false
}

// OwnToken returns the token secret that the client supplied in ?token, X-Consul-Token or a
// bearer Authorization header, or "" if there is none.
func OwnToken(r *http.Request) string {
	if t := Parameter(r, "token"); t != "" {
		return t
	}
	if t := r.Header.Get("X-Consul-Token"); t != "" {
		return t
	}
	if kind, t, ok := strings.Cut(r.Header.Get("Authorization"), " "); ok && strings.EqualFold(kind, "bearer") {
		return strings.TrimSpace(t)
	}
	return ""
}

// ClientAddr returns the client's address. For Unix sockets it is loopback.
func ClientAddr(r *http.Request) netip.Addr {
	if at, err := netip.ParseAddrPort(r.RemoteAddr); err == nil {
		return at.Addr().Unmap()
	}
	return netip.AddrFrom4([4]byte{127, 0, 0, 1})
}

// Target returns the datacenter and the token of a request. As in Consul, ?datacenter means ?dc, and takes precedence.
func Target(r *http.Request) rpc.Target {
	return rpc.Target{Datacenter: cmp.Or(Parameter(r, "datacenter"), Parameter(r, "dc")), Token: Token(r)}
}

// ReadOptions parses the query parameters common to all read endpoints.
func (b *Base) ReadOptions(r *http.Request) (rpc.ReadOptions, error) {
	cfg := b.Settings()
	opts := rpc.ReadOptions{Target: Target(r), Filter: Parameter(r, "filter"), Near: Parameter(r, "near"), Cached: Has(r, "cached")}
	if opts.Cached {
		opts.CacheControl = rpc.ParseCacheControl(strings.Join(r.Header["Cache-Control"], ","))
	}
	if opts.Near == "_agent" {
		opts.Near = cfg.NodeName
		if opts.Datacenter != "" && opts.Datacenter != cfg.Datacenter {
			opts.Near = "" // the remote datacenter may have an unrelated node with the same name
		}
	}
	stale, consistent := Has(r, "stale"), Has(r, "consistent")
	switch {
	case stale && consistent:
		return opts, BadRequest("Cannot specify ?stale with ?consistent, conflicting semantics.")
	case stale:
		opts.Consistency = rpc.Stale
	case consistent:
		if opts.Cached {
			return opts, BadRequest("Cannot specify ?consistent with ?cached, conflicting semantics.")
		}
		opts.Consistency = rpc.Consistent
	case cfg.DiscoveryMaxStale > 0:
		opts.Consistency, opts.MaxStale = rpc.Stale, cfg.DiscoveryMaxStale
	}
	if v := Parameter(r, "max_stale"); v != "" {
		d, err := time.ParseDuration(v)
		if err != nil || d < 0 {
			return opts, BadRequest("Invalid max_stale value " + strconv.Quote(v))
		}
		opts.Consistency, opts.MaxStale = rpc.Stale, d
	}
	if v := Parameter(r, "index"); v != "" {
		n, err := strconv.ParseUint(v, 10, 64)
		if err != nil {
			return opts, BadRequest("Invalid index")
		}
		opts.MinIndex = n
	}
	opts.MaxWait = cfg.DefaultQueryTime
	if v := Parameter(r, "wait"); v != "" {
		d, err := time.ParseDuration(v)
		if err != nil {
			return opts, BadRequest("Invalid wait time")
		}
		// As in Consul, a wait of 0 or less means not to wait.
		opts.MaxWait = max(d, time.Nanosecond)
	}
	opts.MaxWait = min(opts.MaxWait, cfg.MaxQueryTime)
	if !Has(r, "node-meta") {
		return opts, nil
	}
	for _, pair := range r.URL.Query()["node-meta"] {
		k, v, _ := strings.Cut(pair, ":")
		if opts.NodeMeta == nil {
			opts.NodeMeta = map[string]string{}
		}
		opts.NodeMeta[k] = v
	}
	return opts, nil
}

// SetMeta sets the query metadata headers, such as X-Consul-Index, from m.
func SetMeta(w http.ResponseWriter, r *http.Request, m *rpc.ReadMeta) {
	h := w.Header()
	SetHeaders(h,
		"X-Consul-Index", strconv.FormatUint(max(m.Index, 1), 10),
		"X-Consul-Knownleader", strconv.FormatBool(m.KnownLeader),
		"X-Consul-Lastcontact", strconv.FormatInt(m.LastContact.Milliseconds(), 10),
		"X-Consul-Effective-Consistency", m.Consistency.String())
	if m.Filtered {
		h.Set("X-Consul-Results-Filtered-By-Acls", "true")
	}
	if Has(r, "cached") {
		SetCacheStatus(h, m)
		return
	}
	SetHeaders(h, "X-Consul-Query-Backend", "blocking-query")
}

// SetCacheStatus sets the headers that say whether the agent has answered from its memory, and how old that answer is.
func SetCacheStatus(h http.Header, m *rpc.ReadMeta) {
	status := "MISS"
	if m.FromMemory {
		status = "HIT"
	}
	SetHeaders(h, "X-Cache", status, "Age", strconv.FormatInt(int64(m.Age/time.Second), 10))
}

// SetHeaders sets pairs of names and values with one allocation. The names must be in canonical form.
func SetHeaders(h http.Header, pairs ...string) {
	for i := 0; i+1 < len(pairs); i += 2 {
		h[pairs[i]] = pairs[i+1 : i+2 : i+2]
	}
}

// Decode decodes one JSON document from the body. As in Consul, data after it is ignored.
func Decode(r *http.Request, v any) error {
	var err error
	waitErr := cpu.Run(r.Context(), DecodeSize(r), func() { err = json.NewDecoder(r.Body).Decode(v) })
	return cmp.Or(waitErr, DecodeFailed(err))
}

// DecodeSize returns the size for cpu.Run of decoding a request's JSON. It is 0 unless the body is in memory, because no turn may
// wait for a client.
func DecodeSize(r *http.Request) int {
	if b, ok := r.Body.(Buffered); ok {
		return b.Len() * cpu.Decoding
	}
	return 0
}

// DecodeFailed converts a body decoding error to an HTTP error with Consul's wording. It
// returns nil if err is nil.
func DecodeFailed(err error) error {
	if _, decided := errors.AsType[*Status](err); err == nil || decided || fault.Of(err) == fault.RateLimited {
		return err
	}
	if e, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return e
	}
	return BadRequest(fmt.Sprintf("Request decode failed: %v", err))
}

// CheckNames rejects node, service and check names that contain control characters, which could
// forge log lines or manipulate a terminal. The service may be nil.
func CheckNames(node string, service *catalog.Service, checks ...*catalog.Check) error {
	names := []string{node}
	if service != nil {
		names = append(append(names, service.Name, service.ID), service.Tags...)
	}
	for _, c := range checks {
		if c != nil {
			names = append(names, c.Name, c.CheckID)
		}
	}
	for _, name := range names {
		if !catalog.Printable(name) {
			return BadRequest(fmt.Sprintf("Invalid name %q: it contains a control character", name))
		}
	}
	return nil
}

// Bool parses the named boolean query parameter. A parameter present without a value is true.
func Bool(r *http.Request, name string) (bool, error) {
	v, present := parameter(r, name)
	if v == "" {
		return present, nil
	}
	set, err := strconv.ParseBool(v)
	if err != nil {
		return false, BadRequest("Invalid value for ?" + name)
	}
	return set, nil
}

// Restores reports whether the request has ?restore. The parameter makes a write keep the object's original IDs from a backup.
func Restores(r *http.Request) bool {
	set, _ := Bool(r, "restore") // an invalid value counts as false
	return set
}

// Buffered is a request body in memory, which Body returns without copying.
type Buffered struct{ *bytes.Buffer }

func BufferedBody(body []byte) Buffered { return Buffered{bytes.NewBuffer(body)} }

func (Buffered) Close() error { return nil }

// Body returns the body of a request, or nil if it is empty. The server has already
// limited its size.
func Body(r *http.Request) ([]byte, error) {
	if b, ok := r.Body.(Buffered); ok {
		return b.Bytes(), nil
	}
	if r.Body == nil || r.Body == http.NoBody {
		return nil, nil
	}
	b, err := io.ReadAll(r.Body)
	if err != nil || len(b) == 0 {
		return nil, err
	}
	return b, nil
}
