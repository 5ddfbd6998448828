package records

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/internal/warning"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

// servers answers each call by its reply's type.
type servers func(out any) error

func (s servers) Call(_ context.Context, _ string, _, out any) error { return s(out) }

func serve(t *testing.T, s servers, own Own, method string) (warning.List, error) {
	return serveBy(t, s, own, method)
}

func serveBy(t *testing.T, s rpc.Caller, own Own, method string) (warning.List, error) {
	routes := Routes(&edge.Base{Caller: s, Settings: func() edge.Settings { return edge.Settings{} }}, own)
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), method, "/", nil)
	r.SetPathValue("item", "corp.example")
	_, err := routes[len(routes)-1].Handle(w, r)
	return warning.From(w.Header()), err
}

func TestWriteWaitsForOwnDNS(t *testing.T) {
	for _, c := range []struct {
		name   string
		copied time.Duration // when this datacenter has the write
		read   error
		index  uint64 // that DNS is waited for
		warns  bool
	}{
		{name: "copied late", copied: time.Second, index: 70},
		{name: "never copied", copied: time.Hour, warns: true},
		{name: "hidden from DNS", read: fault.Denied},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, index := time.Now(), uint64(0)
			s := func(out any) error {
				switch out := out.(type) {
				case *rpc.ZoneApplyReply:
					out.Changed, out.Zone.Head = true, dnszone.Head{Name: "corp.example.", ModifyIndex: 7}
				case *rpc.ZoneRecordsReply:
					if out.Index, out.Zone.ModifyIndex = 60, 6; time.Since(began) >= c.copied {
						out.Index, out.Zone.ModifyIndex = 70, 7
					}
					return c.read
				}
				return nil
			}
			own := Own{func() string { return "" }, func(_ context.Context, i uint64) error { index = i; return nil }}
			warnings, err := serve(t, s, own, http.MethodPut)
			if err != nil || index != c.index || (warnings != nil) != c.warns || time.Since(began) > ownWait {
				t.Errorf("%s: waited %s for index %d: %q, %v", c.name, time.Since(began), index, warnings, err)
			}
		})
	}
}
