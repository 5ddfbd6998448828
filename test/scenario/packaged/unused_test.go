package packaged_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"consul.internal/configs"
	"consul.internal/store/disklog"
	"consul.internal/test/lab"
)

func TestTriedMachinesFormOneCluster(t *testing.T) {
	withSite(t, func(s *site) {
		s.try("a", func() {
			s.Consistently(20*time.Minute, "the leader's periodic writes", s.answers("a", "a.service", "a"))
		})
		s.try("b", func() { s.must("b", "PUT /v1/agent/service/deregister/b") })
		s.try("b", func() { s.must("b", "GET /v1/snapshot") })
		s.try("c", func() { s.Must(s.Nodes["c"].Leave(s.T.Context())) })
		s.startThree()
		for _, key := range []string{"a", "b", "c"} {
			s.Eventually(lab.Recovery, "local services stay", s.answers("a", key+".service", key), s.hasSetAside(key, 1))
		}

		s.must("a", "PUT /v1/kv/key value")
		s.Down("a", "b", "c")
		s.startThree()
		s.Eventually(lab.Recovery, "after a power cut", s.call("c", "GET /v1/kv/key?raw", "value"),
			s.hasSetAside("a", 1), s.hasSetAside("b", 1), s.hasSetAside("c", 1))
	})
}

func TestCrashWhileSettingAside(t *testing.T) {
	withSite(t, func(s *site) {
		s.try("a", func() {})
		dir := s.Nodes["a"].Dir()
		s.Must(os.Mkdir(filepath.Join(dir, "former-1"), 0o700), os.Rename(filepath.Join(dir, "serf"), filepath.Join(dir, "former-1", "serf")))
		s.startThree()
		s.Eventually(lab.Recovery, "the rest has moved", s.answers("b", "a.service", "a"), s.hasSetAside("a", 1))
	})
}

// TestTriedKeyIsSetAside checks that the keyring of the first start does not keep a server from a cluster without that key.
func TestTriedKeyIsSetAside(t *testing.T) {
	runSite(t, false, func(s *site) {
		s.write("a", "key.hcl", `encrypt = "YWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWE="`)
		s.try("a", func() {})
		s.Must(os.Remove(filepath.Join(s.configDir("a"), "key.hcl")))
		s.startThree()
	})
}

func TestRunningAgentKeepsItsData(t *testing.T) {
	runSite(t, false, func(s *site) {
		s.try("a", func() {
			s.configure("b", configs.PackagedFile, threeServers)
			s.Nodes["b"].Args = append(s.Nodes["b"].Args, "-data-dir="+s.Nodes["a"].Dir())
			if err := s.Start(s.Nodes["b"]); err == nil {
				s.T.Error("a second agent has started in the directory of a running one")
			}
			s.Now("nothing has moved", s.hasSetAside("a", 0))
		})
	})
}

// TestFromOneServerToThree grows a server that has been used, beside two that have only been tried.
func TestFromOneServerToThree(t *testing.T) {
	withSite(t, func(s *site) {
		s.try("a", func() { s.must("a", "PUT /v1/kv/key value") })
		s.try("b", func() {})
		s.try("c", func() {})
		s.startThree()
		s.Eventually(lab.Recovery, "the data stay", s.call("c", "GET /v1/kv/key?raw&stale", "value"),
			s.hasSetAside("a", 0), s.hasSetAside("b", 1), s.hasSetAside("c", 1))
	})
}

func TestUsedDataNeverMove(t *testing.T) {
	t.Parallel()
	write := func(request string) func(*site) {
		return func(s *site) { s.try("a", func() { s.must("a", request) }) }
	}
	meet := func(file, join string) func(*site) {
		return func(s *site) {
			s.Up("a")
			s.write("w", configs.PackagedFile, file)
			s.Up("w")
			s.must("w", "PUT /v1/agent/join/"+s.Nodes["a"].IP+join)
			s.Eventually(time.Second, "they have met", s.call("a", "GET /v1/agent/members"+join, `"Name":"w`))
			s.Down("a", "w")
		}
	}
	for name, use := range map[string]func(*site){
		"key":           write("PUT /v1/kv/key value"),
		"transaction":   write(`PUT /v1/txn [{"KV": {"Verb": "set", "Key": "key"}}]`),
		"external node": write(`PUT /v1/catalog/register {"Node": "printer", "Address": "10.9.0.1"}`),
		"node by txn":   write(`PUT /v1/txn [{"Node": {"Verb": "set", "Node": {"Node": "printer", "Address": "10.9.0.1"}}}]`),
		"session":       write("PUT /v1/session/create"),
		"query":         write(`POST /v1/query {"Name": "q", "Service": {"Service": "web"}}`),
		"config entry":  write(`PUT /v1/config {"Kind": "service-defaults", "Name": "web"}`),
		"DNS zone":      write("PUT /v1/dns/zones/corp.example {}"),
		"client agent":  meet("log_level = \"info\"", ""),
		"remote server": meet("server = true\nbootstrap_expect = 1\ndatacenter = \"dc2\"", "?wan=1"),
		"restore": func(s *site) {
			s.try("a", func() {
				_, archive := s.Nodes["a"].Send("", "GET /v1/snapshot")
				s.must("a", "PUT /v1/snapshot "+archive)
			})
		},
		"own count": func(s *site) {
			s.write("a", "local.hcl", "bootstrap_expect = 1")
			s.try("a", func() {})
			s.Must(os.Remove(filepath.Join(s.configDir("a"), "local.hcl")))
		},
		"own file": func(s *site) {
			s.write("a", configs.PackagedFile, "server = true\nbootstrap_expect = 1")
			s.try("a", func() {})
		},
		"founded by the former release": func(s *site) {
			s.try("a", func() {})
			s.Must(os.Remove(filepath.Join(s.Nodes["a"].Dir(), "raft", disklog.UnusedFile)))
			s.try("a", func() {})
		},
	} {
		t.Run(name, func(t *testing.T) {
			runSite(t, false, func(s *site) {
				use(s)
				s.write("a", configs.PackagedFile, s.packaged)
				s.write("a", "local.hcl", joinAll)
				s.Up("a") // a server with data is not refused
				s.must("a", "GET /v1/catalog/nodes?consistent")
				s.Down("a")
				s.write("a", "local.hcl", threeServers)
				s.Up("a")
				s.Eventually(lab.Recovery, "it leads alone", s.call("a", "GET /v1/catalog/nodes?consistent", `"a"`), s.hasSetAside("a", 0))
			})
		})
	}
}

// TestTwoDatacentersAfterTrying gives two tried machines the files of the README.
func TestTwoDatacentersAfterTrying(t *testing.T) {
	withSite(t, func(s *site) {
		s.try("a", func() {})
		s.try("b", func() {})
		for key, dc := range map[string]string{"a": "dc1", "b": "dc2"} {
			s.configure(key, configs.PackagedFile, `datacenter = "`+dc+`"
				primary_datacenter = "dc1"
				server = true
				bootstrap_expect = 1
				retry_join_wan = ["a", "b"]
				retry_interval_wan = "1s"`)
		}
		for range 2 {
			s.Up("a", "b")
			s.Eventually(time.Minute, "both datacenters answer", s.answers("a", "b.service.dc2", "b"), s.answers("b", "a.service.dc1", "a"),
				s.hasSetAside("a", 0), s.hasSetAside("b", 0))
			s.Down("a", "b")
		}
	})
}
