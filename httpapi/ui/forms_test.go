package ui

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

func TestMaintenanceOfFollowedNode(t *testing.T) {
	for mark, want := range map[string]int{"": http.StatusSeeOther, catalog.FollowedCurrent: http.StatusBadRequest} {
		w := &world{edit: func(reply any) error {
			if out, ok := reply.(*rpc.InventoryReply); ok {
				out.Nodes = []*catalog.Inventory{{Node: &catalog.Node{Name: "n", Meta: map[string]string{catalog.MetaFollowed: mark}}}}
			}
			return nil
		}}
		if r := post(serve(t, w, false, Config{}), "/ui/dc1/nodes/n", url.Values{"action": {"maintain"}, "node": {"n"}}); r.Code != want {
			t.Errorf("mark %q: status %d, want %d", mark, r.Code, want)
		}
	}
}

func TestFormWithUnknownOutcome(t *testing.T) {
	w := &world{edit: func(any) error { return fault.Newf(fault.Unknown, "leadership lost") }}
	for _, path := range []string{"kv/", "acls/policies"} {
		page := post(serve(t, w, true, Config{}), "/ui/dc1/"+path, url.Values{"action": {"save"}, "key": {"a"}, "index": {"0"}}).Body.String()
		if !strings.Contains(page, "leadership lost") || strings.Contains(page, "Nothing was changed") || strings.Contains(page, "Not saved") {
			t.Errorf("%s: the page lacks the error, or says that the write had no effect", path)
		}
	}
}

// TestLargeForm checks that kv_max_value_size limits a value, and not the 10 MB of net/http.
func TestLargeForm(t *testing.T) {
	form := url.Values{"action": {"save"}, "key": {"a"}, "index": {"1"}, "value": {strings.Repeat("\r\n", 2<<20)}}
	if r := post(serve(t, &world{}, false, Config{}), "/ui/dc1/kv/", form); !strings.Contains(r.Body.String(), "kv_max_value_size") {
		t.Errorf("saving a value that is too large = %d %.100s, want a mention of kv_max_value_size", r.Code, r.Body)
	}
}

func TestDatacenterWithDot(t *testing.T) {
	h := serve(t, &world{failing: rpc.CatalogDatacenters.Name}, true, Config{})
	if r := get(h, "/ui/.dc1/acls"); r.Code != http.StatusNotFound {
		t.Errorf("status %d", r.Code)
	}
}
