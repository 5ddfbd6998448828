package connect

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/mesh/leaf"
	"consul.internal/model/ca"
	"consul.internal/rpc"
)

// leafAnswer is the API representation of a leaf certificate and its private key.
type leafAnswer struct {
	SerialNumber, CertPEM, PrivateKeyPEM string
	Service, ServiceURI                  string
	ValidAfter, ValidBefore              time.Time
	CreateIndex, ModifyIndex             uint64
}

// block runs a blocking query against the agent's cache. The query's wait time does not apply
// to the initial fetch from the servers.
func block[T any](r *http.Request, opts rpc.ReadOptions, read func(ctx context.Context, after uint64) (T, error)) (T, error) {
	value, err := read(r.Context(), 0)
	if err == nil && opts.MinIndex > 0 {
		ctx, cancel := context.WithTimeout(r.Context(), opts.MaxWait)
		defer cancel()
		value, err = read(ctx, opts.MinIndex)
	}
	return value, edge.Remote(err)
}

func (h handlers) agentRoots(w http.ResponseWriter, r *http.Request) (any, error) {
	opts, err := h.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	roots, err := block(r, opts, h.Leaves.Roots)
	if err != nil {
		return nil, err
	}
	setMeta(w, r, &rpc.ReadMeta{Index: roots.Index, KnownLeader: h.HasLeader()})
	return roots.Roots, nil
}

func (h handlers) leaf(w http.ResponseWriter, r *http.Request) (any, error) {
	opts, err := h.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	service, began := r.PathValue("item"), time.Now()
	if err := h.authorize(r, service); err != nil {
		return nil, err
	}
	l, err := block(r, opts, func(ctx context.Context, after uint64) (*leaf.Leaf, error) {
		return h.Leaves.UncheckedLeaf(ctx, service, opts.Token, after)
	})
	if err == nil && opts.MinIndex > 0 { // the token may have lost its permission during the wait
		err = h.authorize(r, service)
	}
	if err != nil {
		return nil, err
	}
	w.Header().Set("X-Consul-Index", strconv.FormatUint(l.Index, 10))
	w.Header().Set("X-Cache", map[bool]string{true: "HIT", false: "MISS"}[l.Received.Before(began)])
	w.Header().Set("Cache-Control", "no-store")
	c := l.TLS.Leaf
	return leafAnswer{ca.Hex(c.SerialNumber.Bytes()), l.CertPEM, l.KeyPEM, service,
		l.ID.URI().String(), c.NotBefore, c.NotAfter, l.Index, l.Index}, nil
}

// authorize returns an error unless r may obtain the service's private key. If the agent has not reached a server since startup, it
// cannot verify tokens. In that case authorize accepts the token that originally requested the leaf certificate.
func (h handlers) authorize(r *http.Request, service string) error {
	who, err := h.Principal(r)
	if err != nil || (who.Unverified() && h.Leaves.IssuedTo(service, edge.Token(r))) {
		return err
	}
	return who.Need(acl.Service, service, acl.Write)
}
