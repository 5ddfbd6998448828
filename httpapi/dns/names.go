package dns

import (
	"cmp"
	"encoding/base64"
	"mime"
	"net/http"
	"net/netip"
	"strconv"
	"strings"

	"consul.internal/dnsserver"
	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/failing"
	"consul.internal/dnsserver/observe"
	"consul.internal/httpapi/edge"
)

// Server is the part of the agent's DNS server that the HTTP handlers use.
type Server interface {
	Message(query []byte, from netip.Addr) (reply []byte, ttl uint32)
	Counters
	Prober
	Explainer
	Assuming(dnsserver.Assumption) dnsserver.Direct
	Parse(name string) authdns.Name
}

// Counters reports which queries the agent's DNS server has answered. Show the data only to tokens with agent:read.
type Counters interface {
	Top(n int) observe.Summary
	Traffic() observe.Traffic
	Failing() []failing.Name
}

const (
	// QueryPath is the usual path for DNS over HTTPS.
	QueryPath = "/dns-query"

	media = "application/dns-message"
	// maxQuery is the maximum query size in bytes, the same as for DNS over TCP.
	maxQuery = 4096
)

// Routes returns the route for DNS over HTTPS. dns may be nil if the agent has no DNS
// server.
func Routes(dns Server) []edge.Route {
	a := handlers{dns}
	return []edge.Route{
		edge.On(QueryPath, a.query, http.MethodGet, http.MethodPost).WithOpaqueBody().Urgently().Takes(edge.Write{ReadOnly: true}),
	}
}

type handlers struct{ dns Server }

func (a handlers) checkEnabled() error {
	if a.dns == nil {
		return edge.Failed(http.StatusNotFound, "the DNS server of this agent is off (ports.dns)")
	}
	return nil
}

// query answers a DNS query over HTTPS. It refuses plain HTTP, which is not private and
// not part of the standard.
func (a handlers) query(w http.ResponseWriter, r *http.Request) (any, error) {
	if err := a.checkEnabled(); err != nil {
		return nil, err
	}
	if r.TLS == nil {
		return nil, edge.Failed(http.StatusForbidden, "DNS over HTTPS is only available on the HTTPS port (ports.https)")
	}
	msg, err := message(r)
	if err != nil {
		return nil, err
	}
	reply, ttl := a.dns.Message(msg, edge.ClientAddr(r))
	if reply == nil {
		return nil, edge.BadRequest("the request's content is not a DNS query")
	}
	edge.LimitWriting(w)
	h := w.Header()
	h.Set("Content-Type", media)
	h.Set("Cache-Control", "max-age="+strconv.FormatUint(uint64(ttl), 10))
	h.Set("Content-Length", strconv.Itoa(len(reply)))
	_, _ = w.Write(reply) // an error means that the client has disconnected
	return edge.SentResponse{}, nil
}

// message extracts the DNS query from a POST body or from the ?dns parameter.
func message(r *http.Request) ([]byte, error) {
	if r.Method == http.MethodPost {
		if kind, _, err := mime.ParseMediaType(r.Header.Get("Content-Type")); err != nil || kind != media {
			return nil, edge.Failed(http.StatusUnsupportedMediaType, "the request's Content-Type must be "+media)
		}
		body, err := edge.Body(r)
		if err != nil {
			return nil, edge.DecodeFailed(err)
		}
		return checkSize(body)
	}
	text := r.URL.Query().Get("dns")
	if text == "" {
		return nil, edge.BadRequest("the query parameter dns is missing; it must be a DNS message in base64url without padding")
	}
	msg, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(text, "="))
	if err != nil {
		return nil, edge.BadRequest("the query parameter dns must be base64url without padding: " + err.Error())
	}
	return checkSize(msg)
}

func checkSize(msg []byte) ([]byte, error) {
	if len(msg) > maxQuery {
		return nil, edge.Failed(http.StatusRequestEntityTooLarge, "a DNS query has at most "+strconv.Itoa(maxQuery)+" bytes")
	}
	return msg, nil
}

// Explain returns a handler that explains a DNS answer. The explanation reveals data that DNS
// does not, so the caller must enforce authorization.
func Explain(b *edge.Base, dns Server) edge.Handler {
	return func(w http.ResponseWriter, r *http.Request) (any, error) { return handlers{dns}.explain(w, r, b) }
}

// explain explains the DNS answer for a name and type, given either as NAME/TYPE in the path or
// as query parameters.
func (a handlers) explain(w http.ResponseWriter, r *http.Request, b *edge.Base) (any, error) {
	if err := a.checkEnabled(); err != nil {
		return nil, err
	}
	if r.Method == http.MethodPut {
		return a.whatIf(w, r, b)
	}
	q := r.URL.Query()
	name, qtype := q.Get("name"), q.Get("type")
	if item := r.PathValue("item"); item != "" {
		name, qtype = item, ""
		if at := strings.LastIndexAny(item, "/."); at >= 0 && item[at] == '/' { // a name of RFC 2317 has a slash too
			name, qtype = item[:at], item[at+1:]
		}
	}
	if name == "" {
		return nil, edge.BadRequest("Missing name")
	}
	var explainer Explainer = a.dns
	if home := edge.Target(r).Datacenter; home != "" {
		explainer = a.dns.Assuming(dnsserver.Assumption{Home: home})
	}
	e, err := ExplainWithHidden(r, b, explainer, name, cmp.Or(qtype, "A"))
	if err != nil {
		return nil, err
	}
	return withVerdict(r, b, e), nil
}

const (
	defaultTop = 20
	// maxTop is the maximum number of names for which the DNS server keeps query counts.
	maxTop = 1000
)

// Top returns a handler that lists the n most frequently queried names, where n comes from the
// path or the ?n parameter. The caller must enforce authorization.
func Top(dns Server) edge.Handler {
	a := handlers{dns}
	return func(_ http.ResponseWriter, r *http.Request) (any, error) {
		if err := a.checkEnabled(); err != nil {
			return nil, err
		}
		n := defaultTop
		if text := cmp.Or(r.PathValue("item"), r.URL.Query().Get("n")); text != "" {
			var err error
			if n, err = strconv.Atoi(text); err != nil || n < 1 || n > maxTop {
				return nil, edge.BadRequest("the number of most queried names must be from 1 to " + strconv.Itoa(maxTop))
			}
		}
		return dns.Top(n), nil
	}
}
