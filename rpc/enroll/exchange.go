package enroll

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/tlsx"
	"consul.internal/model/trust"
)

// The size limits of an exchange. Only a server sends a ledger.
const (
	maxLedger      = 4 << 20
	maxApplication = 4 << 10
)

// Witness is a machine's statement about the rebuild that its peer in an exchange belongs to.
type Witness int

const (
	Follows       Witness = iota + 1 // it knows that server's epoch already
	ReachesNone                      // none of the servers that it trusts for the site answers
	ReachesFormer                    // one of them answers
)

// Offer is the request of an exchange. The TLS handshake has proved the sender's key.
type Offer struct {
	Seed   []byte        // from a new machine or a client agent; see trust.Machine.Secrets
	Ledger *trust.Ledger // from a server
	// Fetches is as in rpc.AdmitRequest. New machines and client agents set it.
	Fetches bool
	// Digests identifies the secrets that a client agent has.
	Digests trust.Tokens
	Witness Witness
	// Inquiry is set by the server of a pending rebuild to request only Answer.Witness and Answer.Epoch.
	Inquiry bool
	// Keys comes from a client agent that has no live server in its pool.
	Keys trust.KeyReport
	// Abandoned comes from a server; see trust.Identity.
	Abandoned []string

	// The following fields come from a new machine.
	Secret []byte // of the invitation
	Name   string
	Clock  int64 // Unix seconds
}

// Answer is the reply of an exchange.
type Answer struct {
	Machine trust.Machine // the record of the asking machine
	Chain   [][]byte      // its new certificate; enrolled servers sign their own
	Ledger  *trust.Ledger
	Version trust.Version
	Clock   int64        // Unix seconds
	Primary string       // only for a new machine
	Servers []string     // the server ports of the answering datacenter
	Gossip  []string     // the addresses of these servers in the pool that they share with the machine
	Hubs    []string     // federation.link, for a server of the same site
	Secrets trust.Tokens // the tokens of a new machine or a client agent, as far as they exist
	// Unconfirmed is set if no leader has answered, so that Secrets may be older than those of the client agent.
	Unconfirmed bool
	// Leaderless is set for a client agent if the server knows no leader.
	Leaderless bool
	// HubContacts holds the saved addresses of the hubs, by datacenter, because the servers in Hubs may be gone.
	HubContacts map[string][]string
	// Held is set if Ledger has no secrets, because the asking server is behind and its site has unconfirmed claims.
	Held      bool
	Abandoned []string // see trust.Identity

	// The following fields answer an inquiry about the asking server's site.
	Witness Witness
	Epoch   trust.Epoch

	Kind  fault.Kind
	Error string
}

// ErrNoEnrolment means that a server does not speak tlsx.ExchangeProtocol.
var ErrNoEnrolment = errors.New("it is not an enrolled server: check the address, and that the server runs a supported release")

// Exchange sends one offer on c, and closes c. The offer callback receives the server's certificates, and must verify them.
// Nothing but the machine's own certificate is sent before that.
func Exchange(ctx context.Context, c net.Conn, own *tls.Certificate, offer func([]*x509.Certificate) (*Offer, error)) (*Answer, error) {
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })() // interrupts reads and writes
	t := tls.Client(c, &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{tlsx.ExchangeProtocol},
		InsecureSkipVerify:   true, // offer verifies the server
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own, nil },
	})
	err := t.HandshakeContext(ctx)
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, fault.Newf(fault.Unavailable, "it did not finish the TLS handshake in time: check the server and the path to it")
	case err != nil:
		return nil, fault.Newf(fault.Unavailable, "the TLS handshake failed (%v), so the server is too busy, or %w", err, ErrNoEnrolment)
	case t.ConnectionState().NegotiatedProtocol != tlsx.ExchangeProtocol:
		return nil, ErrNoEnrolment
	}
	in, err := offer(t.ConnectionState().PeerCertificates)
	if err != nil {
		return nil, err
	}
	out := new(Answer)
	if err = send(t, in); err == nil {
		err = receive(t, maxLedger, out)
	}
	switch {
	case err != nil:
		return nil, fault.Newf(fault.Unavailable, "it did not answer (%v): try again", err)
	case out.Error != "":
		return nil, fault.With(out.Kind, errors.New(out.Error))
	case out.Ledger == nil:
		return nil, errors.New("its answer has no ledger")
	}
	return out, nil
}

// ServeExchange answers one offer on c. fromServer raises the size limit. The caller must set c's deadline and close c.
func ServeExchange(ctx context.Context, c net.Conn, fromServer bool, answer func(context.Context, *Offer) (*Answer, error)) error {
	limit := uint32(maxApplication)
	if fromServer {
		limit = maxLedger
	}
	in := new(Offer)
	if err := receive(c, limit, in); errors.Is(err, errTooLarge) && !fromServer {
		defer tlsx.Drain(c) // a revoked server sends its ledger, and must still learn why it is refused
	} else if err != nil {
		return fmt.Errorf("could not read the request of an enrolment or renewal: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, serveTimeout)
	defer cancel()
	out, err := answer(ctx, in)
	if err != nil {
		out = &Answer{Kind: fault.Of(err), Error: err.Error()}
	}
	return send(c, out)
}
