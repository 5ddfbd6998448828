package wan

import (
	"encoding/json"
	"testing"
)

// Earlier releases read the saved choices and the gossiped reports, so these fields keep their names in JSON.
func TestChoiceFieldNames(t *testing.T) {
	const saved, gossiped = `{"Seats":{"n1.dc2":{"ID":"id","Addr":"192.0.2.1:8302"}}}`, `{"Seated":true}`
	var c choice
	if err := json.Unmarshal([]byte(saved), &c); err != nil || c.Servers["n1.dc2"].ID != "id" {
		t.Errorf("decoding %s: got the servers %v and the error %v, want n1.dc2 with the ID id", saved, c.Servers, err)
	}
	var r serverReport
	if err := json.Unmarshal([]byte(gossiped), &r); err != nil || !r.InChosen {
		t.Errorf("decoding %s: got InChosen %t and the error %v, want true", gossiped, r.InChosen, err)
	}
}

func TestAnnouncementCarriesReplaced(t *testing.T) {
	const id = "00000000-0000-4000-8000-000000000001"
	sent := announcement{choice: choice{Cluster: id, Origin: id, Rank: 5}, datacenter: "dc2", replaced: "0000abcd"}
	if got, ok := parseAnnouncement(sent.String()); !ok || !got.equal(sent.choice) || got.replaced != sent.replaced {
		t.Errorf("parseAnnouncement(%q) = %#v, %t", sent, got, ok)
	}
}
