package configops_test

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"consul.internal/agent/tokens"
	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/explain"
	intentioncmd "consul.internal/cmd/consul/intention"
	"consul.internal/httpapi"
	"consul.internal/model/configentry"
	"consul.internal/model/intention"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/servertest"
	"github.com/hashicorp/consul/api"
	"go.uber.org/zap"
)

var intentionSets = flag.Int("intention.sets", 500, "random sets of intentions in TestIntentionsAgree")

// TestIntentionsAgree writes random sets of intentions, and compares the two commands and
// /authorize with the documented order of precedence.
func TestIntentionsAgree(t *testing.T) {
	harness.Heavy(t)
	s, _ := servertest.Open(t, true, time.Minute)
	apply := func(in *rpc.ConfigApplyRequest) {
		t.Helper()
		if _, err := rpc.Call(t.Context(), s, rpc.ConfigApply, in); err != nil {
			t.Fatal(err)
		}
	}
	apply(&rpc.ConfigApplyRequest{Put: servertest.Entry(t, `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"}}`)})
	cfg := httpapi.DefaultConfig()
	agent, err := httpapi.New(cfg, httpapi.Deps{Caller: s, Tokens: new(tokens.Store), Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	web := httptest.NewServer(agent.Handler())
	defer web.Close()
	client, err := api.NewClient(&api.Config{Address: web.URL})
	if err != nil {
		t.Fatal(err)
	}
	run := func(set command.Set, name string) (int, string) {
		var out bytes.Buffer
		return set[name](&command.App{Out: &out, Err: &out}).Run([]string{"-http-addr", web.URL, "web", "db"}), out.String()
	}
	random := rand.New(rand.NewPCG(21, 6))
	for range *intentionSets {
		actions := map[string]string{}
		for _, destination := range []string{"db", "*", "web"} {
			var sources []string
			for _, source := range []string{"*", "db", "web", "peer"} {
				action := []string{"allow", "deny", "layer 7", "", "", ""}[random.IntN(6)]
				if action == "" || (action == "layer 7" && destination == "*") {
					continue
				}
				actions[source+" => "+destination] = action
				sources = append(sources, strings.NewReplacer(`"peer"`, `"web","Peer":"p"`,
					`"Action":"layer 7"`,
					`"Permissions":[{"Action":"allow","HTTP":{"PathPrefix":"/"}}]`).Replace(fmt.Sprintf(`{"Name":%q,"Action":%q}`, source, action)))
			}
			in := &rpc.ConfigApplyRequest{Kind: configentry.KindServiceIntentions, Name: destination}
			if len(sources) > 0 {
				in.Put = servertest.Entry(t, fmt.Sprintf(`{"Kind":%q,"Name":%q,"Sources":[%s]}`, in.Kind, destination, strings.Join(sources, ",")))
			}
			apply(in)
		}
		cfg.DefaultIntention, cfg.ACLDefaultPolicy = []string{"", "allow", "deny"}[random.IntN(3)], []string{"allow", "deny"}[random.IntN(2)]
		if err := agent.Reload(cfg); err != nil {
			t.Fatal(err)
		}
		want, why := strings.HasPrefix(cfg.DefaultIntention+cfg.ACLDefaultPolicy, "allow"), "no intention"
		for _, pair := range []string{"* => *", "web => *", "* => db", "web => db"} {
			if action := actions[pair]; action != "" {
				want, why = action == "allow", "intention "+pair
			}
		}
		auth, err := client.Agent().ConnectAuthorize(&api.AgentAuthorizeParams{Target: "db", ClientCertURI: "spiffe://x.consul/ns/default/dc/dc1/svc/web"})
		if err != nil {
			t.Fatal(err)
		}
		code, checked := run(intentioncmd.Commands(), "intention check")
		_, explained := run(explain.Commands(), "explain")
		word := map[bool]string{true: "Allowed", false: "Denied"}[want]
		if auth.Authorized != want || (code == 0) != want || checked != word+"\n" || !strings.HasPrefix(explained, word+": web => db\nReason: "+why) {
			t.Fatalf("%v, defaults %q and %q: want %s by %s\nauthorize: %+v\ncheck: %d %sexplain: %s", actions,
				cfg.DefaultIntention, cfg.ACLDefaultPolicy, word, why, auth, code, checked, explained)
		}
	}
}

func TestIntentionEdits(t *testing.T) {
	s, _ := servertest.Open(t, true, time.Minute)
	edit := func(op intention.Op, i intention.Intention) error {
		_, err := rpc.Call(t.Context(), s, rpc.IntentionApply, &rpc.IntentionApplyRequest{Op: op, Intention: i})
		return err
	}
	var wg sync.WaitGroup
	for n := range 20 {
		wg.Go(func() {
			if err := edit(intention.Create,
				intention.Intention{SourceName: fmt.Sprint("s", n), DestinationName: "db", Action: "deny", Meta: map[string]string{"k": "v"}}); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if err := edit(intention.Delete, intention.Intention{SourceName: "S7", DestinationName: "DB"}); err != nil {
		t.Fatal(err)
	}
	out, err := rpc.Call(t.Context(), s, rpc.IntentionList, &rpc.IntentionListRequest{})
	if err != nil || len(out.Intentions) != 19 || out.Intentions[0].ID != "" || out.Intentions[0].Meta["k"] != "v" {
		t.Fatalf("want 19 intentions with metadata and without IDs: %+v, %v", out, err)
	}
	if err := edit(intention.DeleteByID, intention.Intention{}); err == nil {
		t.Error("the empty ID deleted an intention")
	}
	if d := intention.Decide(out.Intentions, "S1", "Db", intention.Default{ACLAllow: true}); d.Allowed {
		t.Error("another spelling avoids a denial")
	}
	const paths = `{"Kind":"service-intentions","Name":"api","Sources":[{"Name":"a","Permissions":[{"Action":"allow","HTTP":{%s}}]}]}`
	for _, c := range []struct{ text, refusal string }{
		{fmt.Sprintf(paths, `"PathPrefix":"/"`), `has protocol "tcp"`},
		{`{"Kind":"service-defaults","Name":"api","Protocol":"http"}`, ""},
		{fmt.Sprintf(paths, `"PathPrefix":"/"`), ""},
		{fmt.Sprintf(paths, ``), "should not be empty"},
		{fmt.Sprintf(paths, `"PathExact":"x"`), "start with"},
		{fmt.Sprintf(paths, `"Methods":["FETCH"]`), "invalid method"},
		{fmt.Sprintf(paths, `"Header":[{"Name":"x"}]`), "one of Present"},
		{`{"Kind":"service-defaults","Name":"api","Protocol":"tcp"}`, `has protocol "tcp"`},
		{`{"Kind":"service-intentions","Name":"x","Sources":[{"Name":"a","Action":"allow"},{"Name":"A","Action":"deny"}]}`, "more than once"},
	} {
		_, err := rpc.Call(t.Context(), s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: servertest.Entry(t, c.text)})
		if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("%s: %v, want %q", c.text, err, c.refusal)
		}
	}
}
