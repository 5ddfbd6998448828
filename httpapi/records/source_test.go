package records

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

// outdatedLeader creates a writable zone whatever its settings are, and notes the operations.
type outdatedLeader struct{ calls []string }

func (l *outdatedLeader) Call(_ context.Context, method string, _, out any) error {
	l.calls = append(l.calls, method)
	made := dnszone.Head{Name: "z.", CreateIndex: 5, ModifyIndex: 5}
	*out.(*rpc.ZoneApplyReply) = rpc.ZoneApplyReply{Zone: dnszone.Info{Head: made}, Changed: true}
	return nil
}

func TestOutdatedLeaderLeavesNoEmptyZone(t *testing.T) {
	for _, body := range []string{`{"Source":{"Primaries":["10.0.0.5"]}}`, `{"Forward":{"Servers":["10.0.0.5"]}}`} {
		leader := new(outdatedLeader)
		h := handlers{Base: &edge.Base{Caller: leader}}
		_, err := h.put(httptest.NewRecorder(), httptest.NewRequest(http.MethodPut, "/", strings.NewReader(body)), "z.")
		if !errors.Is(err, fault.Conflict) || !slices.Equal(leader.calls, []string{rpc.ZoneApply.Name, rpc.ZoneDelete.Name}) {
			t.Errorf("%s: %v after %v", body, err, leader.calls)
		}
	}
}
