package intention

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"consul.internal/cmd/consul/command"
)

// TestSharesAreShown checks that the list of instances gets a line exactly if connections are not divided evenly among them.
func TestSharesAreShown(t *testing.T) {
	entry := func(node string, share float64) string {
		return fmt.Sprintf(`{"Node": {"Node": %q, "Datacenter": "dc1"}, "Share": %v, "Service": {"ID": "db", "Weights": {"Passing": %.0f}}}`,
			node, share, 100*share)
	}
	plain := entry("n1", 0) + "," + entry("n2", 0)
	for steered, want := range map[string]string{
		plain: "", // Consul
		entry("n1", 0.5) + "," + entry("n2", 0.5): "",
		entry("n1", 0.9) + "," + entry("n2", 0.1): "90% to db on n1 in dc1, 10% to db on n2 in dc1.\n",
		entry("n2", 1): "100% to db on n2 in dc1.\n",
	} {
		agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(w, "[%s]", map[bool]string{false: plain, true: steered}[r.URL.Query().Has("steered")])
		}))
		var out bytes.Buffer
		c := (&command.App{Out: &out, Err: &out}).New("consul test", "", "").WithClient(true)
		c.Do = func([]string) error {
			client, _ := c.Open()
			explainInstances(c, client, "db", true)
			return nil
		}
		c.Run([]string{"-http-addr=" + agent.URL})
		agent.Close()
		if _, got, _ := strings.Cut(out.String(), "steer the connections: "); got != want {
			t.Errorf("for %s, want %q in:\n%s", steered, want, &out)
		}
	}
}
