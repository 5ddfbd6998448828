package event

import (
	"strings"
	"testing"

	"consul.internal/cmd/consul/commandtest"
)

func TestEvent(t *testing.T) {
	seen := commandtest.Answering(t, map[string]string{"/v1/event/fire/deploy": `{"ID":"e1"}`})
	for _, tt := range []commandtest.Case{
		{Args: strings.Fields("event -name=deploy payload"), Out: "Event ID: e1\n", Asked: "PUT /v1/event/fire/deploy "},
		{
			Args: strings.Fields("event -name=deploy -node=n.* -service=web -tag=x"), Out: "Event ID: e1\n",
			Asked: "PUT /v1/event/fire/deploy?node=n.%2A&service=web&tag=x ",
		},
		{
			Args: strings.Fields("event"), Code: 1,
			Errs: "Event name must be specified\nUsage: consul event [options] [payload]\n", ErrsPrefix: true, NotAsked: true,
		},
		{
			Args: strings.Fields("event -name=deploy -node=["), Code: 1,
			Errs: "Failed to compile node filter regexp: error parsing regexp: missing closing ]: `[`\n", NotAsked: true,
		},
		{Args: strings.Fields("event -name=deploy -tag=x"), Code: 1, Errs: "Cannot provide tag filter without service filter.\n", NotAsked: true},
		{Args: strings.Fields("event -name=deploy a b"), Code: 1, Errs: "Too many command line arguments.\n", ErrsPrefix: true, NotAsked: true},
		{Args: strings.Fields("event -name=other"), Code: 1, Errs: "Error firing event: ", ErrsPrefix: true},
	} {
		tt.Check(t, Commands(), seen)
	}
}
