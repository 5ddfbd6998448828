package configops_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/configentry"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/test/servertest"
)

// writeSubset writes a resolver with one subset, and returns the error or the warnings.
func writeSubset(t *testing.T, s rpc.Caller, filter string, check bool) string {
	e := servertest.Entry(t, fmt.Sprintf(`{"Kind":"service-resolver","Name":"web","Subsets":{"a":{"Filter":%q}}}`, filter))
	out, err := rpc.Call(t.Context(), s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: e, CheckFilters: check})
	if err != nil {
		return "refused: " + err.Error()
	}
	return fmt.Sprint("stored: ", out.Warnings)
}

func TestFiltersOfSubsets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		primary, _ := servertest.Open(t, true, time.Second)
		want := func(filter string, check bool, outcome, text string) {
			t.Helper()
			if got := writeSubset(t, primary, filter, check); !strings.HasPrefix(got, outcome) || !strings.Contains(got, text) {
				t.Errorf("writing %s with CheckFilters %v: got %q, want %s with %q", filter, check, got, outcome, text)
			}
		}
		want(`primary in Service.Tags`, true, "stored", "[]")
		want(`((((((Service.PeerName == ""))))))`, true, "stored", "[]")

		want(`Service.Tags == primary`, true, "refused", `write "primary" in Service.Tags`)
		want(`Service.Tags == primary`, false, "stored", `subset "a" leaves out`)
		want(`Service.Tags == primary`, true, "stored", `subset "a" leaves out`)
		want(`Service.Tags == other`, true, "refused", `subset "a"`)

		s, st := servertest.OpenConfigured(t, backend.Config{Datacenter: "dc3", PrimaryDatacenter: "dc1"},
			server.Deps{Remote: primary})
		servertest.Background(t, s.Replicator.Replicate)
		if time.Sleep(time.Minute); st.State().ConfigEntries().Set().Get(configentry.KindServiceResolver, "web") == nil {
			t.Error("the secondary has not copied a subset that can never be evaluated")
		}
	})
}
