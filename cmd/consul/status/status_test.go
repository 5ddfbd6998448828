package status

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/commandtest"
	"consul.internal/httpapi/situation"
)

func TestStatus(t *testing.T) {
	const servers = `{"Datacenter": "fra", "Nodes": 41, "Datacenters": 2, "Servers": {"Reached": true, "Checked": true, "Voters": 3}, `
	const figures = " 3 of 3 servers, 41 nodes, 2 other datacenters.\n"
	const lookBack = "To see what has changed, run: consul history -health -since=1h\n"
	for report, c := range map[string]commandtest.Case{
		servers + `"State": "healthy"}`: {Out: "fra: all is well." + figures},
		servers + `"State": "unknown"}`: {Code: 4, Out: "fra: not everything could be checked." + figures},
		servers + `"State": "down", "Services": {"Down": {"Count": 1}, "Degraded": {"Count": 3}},
			"Findings": [{"State": "down", "Subject": "sms", "Text": "refused\u001b", "Next": "look"}]}`: {
			Code: 3, Out: "fra: 1 service is down, 3 are degraded." + figures + "  down      sms   refused\\u001b\n" +
				"                  -> look\nTo see what has changed, run: consul history -health -since=1h\n",
		},
		servers + `"State": "degraded", "Detail": {"Name": "web", "Verdict": "degraded", "Answers": {"ams": 2}}}`: {
			Args: []string{"web"}, Asked: "/name/web", Code: 2, Out: "fra: service web is degraded. Lookups go to 2 instances in ams.\n",
		},
		servers + `"State": "down", "Services": {"Down": {"Count": 2, "First": ["a", "b"]}},
			"Impacts": [{"Service": "a", "From": ["lon"]}, {"Service": "b", "From": ["ams"]}]}`: {
			Code: 3, Out: "fra: 2 services are down here, answered from ams and lon." + figures + lookBack,
		},
		servers + `"State": "down", "Services": {"Down": {"Count": 2, "First": ["a", "b"]}},
			"Impacts": [{"Service": "a", "From": ["lon"]}, {"Service": "b"}]}`: {Code: 3, Out: "fra: 2 services are down." + figures + lookBack},
		servers + `"State": "down", "Detail": {"Name": "web", "Verdict": "down"}, "Impacts": [{"Service": "web", "From": ["ams"]}]}`: {
			Args: []string{"web"}, Code: 3, Out: "fra: service web is down here, answered from ams.\n",
		},
		servers + `"State": "down", "Services": {"Down": {"Count": 2}}, "Impacts": [{"Service": "api", "From": ["ams"]}, {"Service": "mail"}],
			"Findings": [{"Text": "long", "Down": ["api", "mail"], "Degraded": ["cache"], "Reason": "refused", "Next": "look"}]}`: {
			Code: 3, Out: "fra: 2 services are down." + figures +
				"  down      mail    no answer\n" +
				"  down      api     answered from ams\n" +
				"  degraded  cache   some checks fail or warn\n" +
				"                    cause: refused\n" +
				"                    -> look\n" + lookBack,
		},
		"": {Args: []string{"unserved"}, Code: 1, Errs: "Error reading the status: the agent or a server runs Consul", ErrsPrefix: true},
	} {
		c.Args = append([]string{"status"}, c.Args...)
		c.Check(t, Commands(), commandtest.Answering(t, map[string]string{situation.ProbePath: report, situation.NamePath + "web": report}))
	}
}

func TestWatchPrintsChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		states := []situation.State{situation.Healthy, situation.Healthy, "", "", situation.Healthy, situation.Unknown, ""}
		err := watch(ctx, statusCommand(&command.App{Out: &out, Err: &out}), true, func(context.Context) (*situation.Report, error) {
			state := states[0]
			if states = states[1:]; len(states) == 0 {
				cancel()
			}
			if state == "" {
				return nil, errors.New("refused")
			}
			return &situation.Report{State: state}, nil
		})
		got := regexp.MustCompile("healthy|unknown|refused").FindAllString(out.String(), -1)
		if err != nil || strings.Join(got, " ") != "healthy refused healthy unknown" {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

func TestMistypedDatacenterIsNoOutage(t *testing.T) {
	for dc, c := range map[string]commandtest.Case{
		"asm": {Code: 1, Errs: `The servers know no datacenter named "asm". Did you mean "ams"? They know ams, fra.` + "\n"},
		"ams": {Code: 3, Out: "ams: a check is failing. This report shows only what the agent itself knows.\n"},
	} {
		c.Args = []string{"status", "-datacenter=" + dc}
		c.Check(t, Commands(), commandtest.Answering(t, map[string]string{
			situation.ProbePath: `{"Datacenter": "` + dc + `", "State": "down"}`, "/v1/catalog/datacenters": `["fra", "ams"]`,
		}))
	}
}
