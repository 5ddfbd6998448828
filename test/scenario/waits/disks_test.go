package waits_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"consul.internal/model/arrival"
	"consul.internal/model/query"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

func TestUnsavedSmallFileDoesNotConfirm(t *testing.T) {
	for _, name := range []string{"queries", "drains"} {
		t.Run(name, func(t *testing.T) {
			withApp(t, "1s1 1c1", nil, func(s *lab.Sites, o operator) {
				id := s.Prepare("1s1", "", query.Service{Service: "app"}) // without a name, a server executes it
				s.Expect("at first", "1c1", id+".query", both)
				time.Sleep(time.Minute)
				file := filepath.Join(s.Nodes["1c1"].Dir(), "views", name)
				s.Must(os.RemoveAll(file), os.Mkdir(file, 0o700)) // no file can replace a directory
				id = idIn(o.run("1s1", drainW1+" -wait -timeout=10s", 2, "1 of 2 agents", "could not save it"))
				s.Must(os.Remove(file))
				o.run("1s1", "drain wait "+id, 0)
			})
		})
	}
}

func TestUnsavedFullCopyDoesNotConfirm(t *testing.T) {
	if _, err := os.Stat("/dev/full"); err != nil {
		harness.Unavailable(t, "this system has no /dev/full")
	}
	withApp(t, "1s1 1c1", nil, func(s *lab.Sites, o operator) {
		file := filepath.Join(s.Nodes["1c1"].Dir(), "views", "copies") // the agent opens it for its first copy
		cutServerPort(s, "1c1")
		s.Must(s.Stop(s.Nodes["1c1"]), os.RemoveAll(file), s.Start(s.Nodes["1c1"]))
		s.Must(os.Symlink("/dev/full", file), os.Symlink("/dev/full", file+".tmp"))
		s.Net.HealAll()
		time.Sleep(time.Minute)
		o.run("1s1", drainW1+" -wait -timeout=10s", 2, "1 of 2 agents", "could not save it")
	})
}

// TestServerConfirmsWhatItsDiskHas asks a follower directly, because a wait lasts until the server has saved its commit index anyway.
func TestServerConfirmsWhatItsDiskHas(t *testing.T) {
	withApp(t, "1s1 1s2 1s3", nil, func(s *lab.Sites, o operator) {
		leader, follower := s.Leader(), s.Nodes["1s1"]
		if follower == leader {
			follower = s.Nodes["1s2"]
		}
		time.Sleep(10 * time.Second)
		o.run(leader.Key, drainW1, 0)
		s.Must(leader.Store.WaitIndex(s.T.Context(), leader.Store.State().Index()))
		change := &arrival.Change{Datacenter: "dc1", Position: arrival.Position(leader.Feed.Position())}
		confirm := func() arrival.Answer {
			ctx, cancel := context.WithTimeout(s.T.Context(), time.Second)
			defer cancel()
			return follower.Operations.Drains.ConfirmStored(ctx, change, arrival.Answer{})
		}
		if a := confirm(); a.Cause != "" {
			t.Errorf("got %+v, want a confirmation", a)
		}
		s.Down("1s1", "1s2", "1s3")
		s.Up(follower.Key)
		s.Expect("restarted", follower.Key, "app.service", staleRest)

		change.Position.Index += 1000
		if a := confirm(); a.Cause != arrival.Behind {
			t.Errorf("for an entry that the server lacks: got %+v, want the cause %s", a, arrival.Behind)
		}
	})
}
