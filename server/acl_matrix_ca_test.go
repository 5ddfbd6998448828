package server_test

import (
	"crypto/x509"
	"math/rand/v2"
	"net/url"
	"time"

	"consul.internal/model/ca"
	"consul.internal/rpc"
	"consul.internal/test/servertest"
)

func caCalls() map[string]call {
	sign := func(id ca.ID) call {
		return plain(rpc.CASign, func(m *matrix, s string) *rpc.CASignRequest {
			id.Datacenter, id.TrustDomain = "dc1", do0(m.t, m, rpc.CARoots, &rpc.CARootsRequest{Create: true}).Roots.TrustDomain
			csr, _, err := ca.NewCSR(&x509.CertificateRequest{URIs: []*url.URL{id.URI()}}, "ec", 256)
			if err != nil {
				m.t.Fatal(err)
			}
			return &rpc.CASignRequest{Target: servertest.By(s), CSR: csr, Now: time.Now()}
		})
	}
	return map[string]call{
		"CA.Roots": plain(rpc.CARoots, func(_ *matrix, s string) *rpc.CARootsRequest {
			return &rpc.CARootsRequest{ReadOptions: servertest.Asking(s)}
		}),
		"CA.Sign service": sign(ca.ID{Service: "web"}),
		"CA.Sign agent":   sign(ca.ID{Agent: "n1"}),
		"CA.ConfigGet":    plain(rpc.CAConfigGet, func(_ *matrix, s string) *rpc.ReadOptions { return new(servertest.Asking(s)) }),
		"CA.Status":       plain(rpc.CAStatus, func(_ *matrix, s string) *rpc.Target { return new(servertest.By(s)) }),
		"CA.ConfigSet": plain(rpc.CAConfigSet, func(_ *matrix, s string) *rpc.CAConfigRequest {
			return &rpc.CAConfigRequest{Target: servertest.By(s), Config: ca.Config{Provider: ca.Consul}}
		}),
		"CA.DropRoots": plain(rpc.CADropRoots, func(_ *matrix, s string) *rpc.CAConfigRequest {
			newRoot := map[string]any{"RootGeneration": rand.Int32()}
			return &rpc.CAConfigRequest{Target: servertest.By(s), Config: ca.Config{Provider: ca.Consul, Config: newRoot}}
		}),
		"CA.Secondary": plain(rpc.CASecondary, func(_ *matrix, s string) *rpc.CASecondaryRequest {
			return &rpc.CASecondaryRequest{Target: servertest.By(s), Name: "dc2"}
		}),
		"CA.Forget": plain(rpc.CAForget, func(_ *matrix, s string) *rpc.ForgetDatacenterRequest {
			return &rpc.ForgetDatacenterRequest{Target: servertest.By(s), Name: "dc2"}
		}),
	}
}
