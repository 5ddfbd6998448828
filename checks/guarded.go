package checks

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"sync/atomic"
	"syscall"

	"consul.internal/internal/redact"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
	"consul.internal/model/extcheck"
)

// Guarded runs an untrusted external check once, within its timeout. The judge function must approve each address before anything
// is sent there. The probe presents no client certificate, and its output never includes response data from the target.
func Guarded(ctx context.Context, task *extcheck.Task, judge func(netip.AddrPort) error) extcheck.Result {
	if err := task.Validate(); err != nil {
		return extcheck.Result{Output: err.Error()}
	}
	ctx, cancel := context.WithTimeout(ctx, task.Timeout())
	defer cancel()
	g := &guardedDialer{judge: judge}
	n := network{dial: g.dial, tls: func() *tls.Config { return new(tls.Config) }}
	var r extcheck.Result
	switch d := task.Check(); {
	case task.Ping != "":
		r.Status, r.Output = pingProbe(task.Ping, n)(ctx)
	case d.HTTP != "":
		r.Status, r.Output = quietHTTP(ctx, d, n)
	case d.TCP != "":
		r.Status, r.Output = tcpProbe(d, n)(ctx)
	case d.UDP != "":
		r.Status, r.Output = udpProbe(d, n)(ctx)
	case d.GRPC != "":
		r = g.quiet(ctx, grpcProbe(d, n), "gRPC check "+d.GRPC+": the target did not say that the service is serving")
	default:
		r = g.quiet(ctx, h2pingProbe(d, n), "HTTP2 ping of "+d.H2PING+": the target did not answer it")
	}
	switch refusal := g.refusal.Load(); {
	case refusal == nil:
		return r
	case g.connected.Load(): // an earlier connection succeeded, so the refused address came from a redirect
		return extcheck.Result{Status: catalog.Critical, Output: "The target redirects to a refused address: " + (*refusal).Error()}
	default:
		return extcheck.Result{Output: (*refusal).Error()}
	}
}

// guardedDialer opens the connections for one Guarded call, and only to addresses that judge allows.
type guardedDialer struct {
	judge     func(netip.AddrPort) error
	connected atomic.Bool           // a connection was opened
	refusal   atomic.Pointer[error] // set if judge refused every address of a host
	failure   atomic.Pointer[error] // why the last connection could not be opened
}

// dial calls g.judge on each resolved address just before connecting, so that a later DNS lookup cannot change the address. It
// records a refusal only if judge refused all addresses of the host.
func (g *guardedDialer) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	var allowed atomic.Bool
	var refusal atomic.Pointer[error]
	dialer := net.Dialer{Control: func(_, address string, _ syscall.RawConn) error {
		to, _ := netip.ParseAddrPort(address) // on error, judge refuses the zero address
		if err := g.judge(to); err != nil {
			refusal.Store(&err)
			return err
		}
		allowed.Store(true)
		return nil
	}}
	conn, err := dialer.DialContext(ctx, network, addr)
	if err == nil {
		g.connected.Store(true)
		return conn, nil
	}
	g.failure.Store(&err)
	if why := refusal.Load(); why != nil && !allowed.Load() {
		g.refusal.Store(why)
	}
	return nil, err
}

// quiet runs probe p and replaces its output on failure, because the output could quote the target's response. The replacement is
// the dial error, if any, or else the last argument.
func (g *guardedDialer) quiet(ctx context.Context, p probe, failed string) extcheck.Result {
	status, output := p(ctx)
	if err := g.failure.Load(); status != catalog.Passing && err != nil {
		output = (*err).Error()
	} else if status != catalog.Passing {
		output = failed
	}
	return extcheck.Result{Status: status, Output: output}
}

// quietHTTP runs an HTTP check and reports only the status code of the response. It passes on only connection and certificate
// errors, because other net/http errors can quote the response or a redirect URL.
func quietHTTP(ctx context.Context, d *definition.Check, n network) (catalog.Status, string) {
	resp, err := request(ctx, d, &http.Client{Transport: newTransport(d, n), CheckRedirect: redirects(d)})
	what := fmt.Sprintf("HTTP %s %s", methodOf(d), redact.URL(d.HTTP))
	if err == nil {
		_ = resp.Body.Close() // unread on purpose
		return statusOf(resp), fmt.Sprintf("%s: %d %s", what, resp.StatusCode, http.StatusText(resp.StatusCode))
	}
	why := "the reply is not HTTP, or its redirects lead nowhere"
	if errors.Is(err, context.DeadlineExceeded) {
		why = "no response within the timeout"
	} else if cause, ok := errors.AsType[*net.OpError](err); ok {
		why = cause.Error()
	} else if cause, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		why = cause.Error()
	}
	return catalog.Critical, what + ": " + why
}
