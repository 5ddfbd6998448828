package intentions

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/internal/fields"
	"consul.internal/model/intention"
	"consul.internal/rpc"
)

// leaderWait is how long authorize waits for the leader before falling back to a stale read.
// The caller has a connection pending, which must not fail because of an election.
const leaderWait = 500 * time.Millisecond

// decide asks a server whether source may connect to destination. For the local datacenter, it
// applies this agent's default intention policy.
func (a handlers) decide(ctx context.Context, opts rpc.ReadOptions, source, destination string) (intention.Decision, error) {
	out, err := rpc.Call(ctx, a.Caller, rpc.IntentionCheck,
		&rpc.IntentionCheckRequest{ReadOptions: opts, Source: source, Destination: destination})
	if err != nil {
		return intention.Decision{}, edge.Remote(err)
	}
	cfg := a.Settings()
	if opts.Datacenter != "" && opts.Datacenter != cfg.Datacenter {
		return out.Decision, nil
	}
	own := intention.Default{Policy: cfg.DefaultIntention, ACLAllow: cfg.DefaultAllow()}
	return out.Decision.WithDefault(own.With(out.Decision.Default)), nil
}

// decideNames is like decide, but first parses user-supplied service names.
func (a handlers) decideNames(r *http.Request, source, destination string) (d intention.Decision, err error) {
	opts, err := a.ReadOptions(r)
	if err != nil {
		return d, err
	}
	if source, err = localName("source", source); err != nil {
		return d, err
	}
	if destination, err = localName("destination", destination); err != nil {
		return d, err
	}
	return a.decide(r.Context(), opts, source, destination)
}

// check serves /v1/connect/intentions/check. Like Consul, it ignores default_intention_policy.
func (a handlers) check(_ http.ResponseWriter, r *http.Request) (any, error) {
	if t := edge.Parameter(r, "source-type"); t != "" && t != "consul" {
		return nil, invalid("unsupported SourceType: %q", t)
	}
	d, err := a.decideNames(r, edge.Parameter(r, "source"), edge.Parameter(r, "destination"))
	return struct{ Allowed bool }{d.WithDefault(intention.Default{ACLAllow: d.Default.ACLAllow}).Allowed}, err
}

// explain returns the full decision for the SOURCE/DESTINATION pair in the request path.
func (a handlers) explain(_ http.ResponseWriter, r *http.Request) (any, error) {
	source, destination, ok := strings.Cut(r.PathValue("item"), "/")
	if !ok {
		return nil, edge.BadRequest("The path must end in SOURCE/DESTINATION")
	}
	return a.decideNames(r, source, destination)
}

type authorization struct {
	Target, ClientCertURI string
	ClientCertSerial      fields.Ignored
	fields.Tenancy
}

// authorize tells an application whether to accept a connection. The application must already
// have verified the client's certificate.
func (a handlers) authorize(_ http.ResponseWriter, r *http.Request) (any, error) {
	var in authorization
	if err := edge.Decode(r, &in); err != nil {
		return nil, err
	}
	if in.Target == "" {
		return nil, edge.BadRequest("Target service must be specified")
	}
	namespace, source, err := parseClient(in.ClientCertURI)
	if err != nil {
		return nil, err
	}
	if err := a.Need(r, acl.Service, in.Target, acl.Write); err != nil {
		return nil, err
	}
	opts := rpc.ReadOptions{Target: rpc.Target{Token: edge.Token(r)}}
	short, cancel := context.WithTimeout(r.Context(), leaderWait)
	defer cancel()
	d, err := a.decide(short, opts, source, in.Target)
	if err != nil && !errors.Is(err, fault.Denied) && !errors.Is(err, fault.Invalid) {
		opts.Consistency = rpc.Stale
		d, err = a.decide(r.Context(), opts, source, in.Target)
	}
	if namespace != intention.Namespace { // intentions exist only for the default namespace
		d = intention.Decide(nil, source, in.Target, d.Default)
	}
	if d.OnTrial() {
		a.onTrial(source, in.Target, d)
	}
	return struct {
		Authorized bool
		Reason     string
	}{d.Allowed || d.OnTrial(), d.Reason()}, err
}

// parseClient returns the namespace and service of a SPIFFE ID.
func parseClient(uri string) (namespace, service string, err error) {
	if u, err := url.Parse(uri); err == nil && u.Scheme == "spiffe" {
		p := strings.Split(strings.TrimPrefix(u.Path, "/ap/default"), "/")
		serviceForm := len(p) == 7 && slices.Equal([]string{p[0], p[1], p[3], p[5]}, []string{"", "ns", "dc", "svc"})
		switch {
		case serviceForm && p[2] != "" && p[4] != "" && p[6] != "":
			return p[2], p[6], nil
		case len(p) == 1 || p[1] == "agent" || p[1] == "gateway":
			return "", "", edge.BadRequest("ClientCertURI not a valid Service identifier")
		}
	}
	return "", "", edge.BadRequest("ClientCertURI not a valid Connect identifier")
}
