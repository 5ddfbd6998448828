package remedies_test

import (
	"encoding/json"
	"fmt"
	"testing"

	"consul.internal/model/trust"
	"consul.internal/test/lab"
)

func TestMachinesShowPresentRights(t *testing.T) {
	withFleet(t, new(record), "", func(f *lab.Fleet, o *operator) {
		f.Enrol("app1", trust.Client, "fra")
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.WantWeb("fra1", "ams1", "ams")
		for _, change := range []string{
			"-service=mail -service=cache app1", "-remove -service=web app1",
			"-datacenter=ams -service=db ams1", "-datacenter=ams -remove -service=web ams1",
		} {
			o.run("fra1", "consul allow "+change)
		}
		_, output := o.try("app1", "consul machines -format=json")
		var all []trust.Machine
		o.Must(json.Unmarshal([]byte(output), &all))
		if got, want := fmt.Sprint(all[0].Services, all[1].Services), "[db] [cache mail]"; got != want {
			o.T.Errorf("the services of ams1 and app1 are %s, want %s", got, want)
		}
		o.Down("ams1")
		_, output = o.try("app1", "consul machines -format=json")
		wantText(o.T, output, `"cache"`, `"ams1"`, "the services of the servers in ams are left out")
	})
}
