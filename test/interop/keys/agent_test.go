package keys

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/test/harness"
)

func TestMain(m *testing.M) {
	if at := os.Getenv(candidateOf); at != "" {
		if err := candidate(at); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// agent starts an agent process on its own address.
func agent(t *testing.T) (addr string, consul *api.Client) {
	t.Helper()
	var a harness.Agent
	a.Start(t, "-dev", "-node=here")
	consul, err := api.NewClient(&api.Config{Address: a.Addr + ":8500"})
	if err != nil {
		t.Fatal(err)
	}
	harness.Within(t, patience, "a leader", func() error {
		_, _, err := consul.Session().List(&api.QueryOptions{RequireConsistent: true})
		return err
	})
	return a.Addr, consul
}

// patience is longer than a database takes to start on a busy machine.
const patience = 2 * time.Minute
