package answers_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/acl"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

const tokenTTL = 3 * time.Second

// cachedTrial changes the catalogs and the rights of two datacenters at random, and compares cached reads with plain ones.
type cachedTrial struct {
	*lab.Sites
	random *rand.Rand
	tokens []*acl.Token
	hits   int
}

func (c *cachedTrial) oneOf(options ...string) string { return options[c.random.IntN(len(options))] }

func (c *cachedTrial) send(key, request string) {
	if status, body := c.Nodes[key].Send(lab.RootToken, request); status != http.StatusOK {
		c.T.Fatalf("%s: %d %s", request, status, body)
	}
}

func (c *cachedTrial) rules() string {
	return c.oneOf(`service_prefix ""`, `service "web"`, `service "db"`) + c.oneOf(` { policy = "read" } `, ` { policy = "write" } `) +
		c.oneOf(`node_prefix ""`, `node_prefix ""`, `node "n1"`) + c.oneOf(` { policy = "read" }`, ` { policy = "write" }`)
}

func (c *cachedTrial) changeCatalog() {
	server, node, service := c.oneOf("1s1", "2s1"), c.oneOf("n1", "n2"), c.oneOf("web", "db")
	if c.random.IntN(5) == 0 {
		c.send(server, fmt.Sprintf(`PUT /v1/catalog/deregister {"Node":%q,"ServiceID":%q}`, node, c.oneOf(service, "")))
		return
	}
	definition := c.oneOf(`{}`, `{"HTTP":"http://192.0.2.1/?key=1","Interval":"1h"}`, `{"HTTP":"http://192.0.2.1/?key=2","Interval":"1h"}`)
	c.send(server, fmt.Sprintf(`PUT /v1/catalog/register {"Node":%q,"Address":"10.9.0.1","NodeMeta":{"rack":%q},`+
		`"Service":{"Service":%q,"Tags":[%q]},"Check":{"CheckID":%[3]q,"Name":"c","ServiceID":%[3]q,"Status":%[5]q,"Output":%[6]q,"Definition":%[7]s}}`,
		node, c.oneOf("a", "b"), service, c.oneOf("x", "y"), c.oneOf("passing", "critical"), c.oneOf("", "text"), definition))
}

// changeRights deletes a token or replaces its rules, and waits until the agents must follow.
func (c *cachedTrial) changeRights() {
	i := c.random.IntN(len(c.tokens))
	if link := c.tokens[i].Policies[0]; c.random.IntN(3) > 0 {
		c.send("1s1", fmt.Sprintf(`PUT /v1/acl/policy/%s {"Name":"p%d","Rules":%q}`, link.ID, c.random.Uint32(), c.rules()))
	} else {
		c.Nodes["1s1"].Send(lab.RootToken, "DELETE /v1/acl/token/"+c.tokens[i].AccessorID) // it may be gone already
	}
	time.Sleep(tokenTTL + time.Second) // the second is for the replication
}

// compare performs one cached read at an agent, and the same plain read at the datacenter's server.
func (c *cachedTrial) compare(key, dc, path, secret string) {
	header := http.Header{"X-Consul-Token": {secret}}
	want := c.Nodes[dc+"s1"].Do("GET "+path, header)
	got := c.Nodes[key].Do("GET "+path+"&cached&dc=dc"+dc, header)
	index := func(r lab.Reply) int {
		return harness.Good(strconv.Atoi(cmp.Or(r.Header.Get("X-Consul-Index"), "0")))(c.T)
	}
	if secret == "" && index(got) > index(want) { // the views report how far they have come
		got.Header["X-Consul-Index"] = want.Header["X-Consul-Index"]
	}
	describe := func(r lab.Reply) string {
		if r.Status != http.StatusOK {
			return fmt.Sprint(r.Status)
		}
		return fmt.Sprint(r.Header["X-Consul-Index"], r.Header["X-Consul-Results-Filtered-By-Acls"], r.Body)
	}
	if describe(got) != describe(want) {
		c.T.Fatalf("%s of dc%s at %s, with X-Cache %s:\ngot  %s\nwant %s", path, dc, key, got.Header.Get("X-Cache"), describe(got), describe(want))
	}
	if age := got.Header.Get("Age"); got.Status == http.StatusOK && age != "0" && age != "1" {
		c.T.Fatalf("%s of dc%s at %s has the Age %q, although its servers answer", path, dc, key, age)
	}
	if got.Header.Get("X-Cache") == "HIT" {
		c.hits++
	}
}

// TestCachedReadsEqualPlainOnes uses ACLs with the even seeds.
func TestCachedReadsEqualPlainOnes(t *testing.T) {
	paths := []string{
		"/v1/health/service/web?", "/v1/health/service/web?passing", "/v1/health/service/db?tag=x", "/v1/catalog/service/web?",
		"/v1/catalog/service/db?node-meta=rack:a", "/v1/catalog/services?", "/v1/catalog/services?node-meta=rack:b",
	}
	for seed := range harness.Size[uint64](2, 10) {
		guarded := seed%2 == 0
		hcl := func(string) string {
			if !guarded {
				return ""
			}
			return lab.Denying(lab.RootToken, true) + fmt.Sprintf("\nacl { token_ttl = %q }", tokenTTL)
		}
		lab.WithSites(t, "1s1 1c1 2s1", hcl, func(s *lab.Sites) {
			c := &cachedTrial{Sites: s, random: rand.New(rand.NewPCG(seed, 0))}
			for i := 0; guarded && i < 3; i++ {
				c.tokens = append(c.tokens, s.TokenWith("1s1", acl.Policy{Name: fmt.Sprint("p", i), Rules: c.rules()}))
				s.WantToken("2s1", c.tokens[i], true)
			}
			if !guarded {
				c.tokens = []*acl.Token{{}}
			}
			for step := range 60 {
				if c.changeCatalog(); guarded && step%12 == 11 {
					c.changeRights()
				}
				time.Sleep(100 * time.Millisecond) // the change is pushed
				for _, path := range paths {
					for _, token := range c.tokens {
						for _, at := range [][2]string{{"1c1", "1"}, {"1c1", "2"}, {"1s1", "2"}} {
							c.compare(at[0], at[1], path, token.SecretID)
						}
					}
				}
			}
			if c.hits < 200 {
				t.Errorf("seed %d: only %d reads came from memory", seed, c.hits)
			}
		})
	}
}

// TestCachedReadsSpareServers checks which reads are answered without a call, and that they subscribe only to what their token may read.
func TestCachedReadsSpareServers(t *testing.T) {
	lab.WithSites(t, "1s1 1c1 2s1", func(string) string { return lab.Denying(lab.RootToken, true) }, func(s *lab.Sites) {
		token := s.TokenWith("1s1", acl.Policy{Name: "web", Rules: `service "web" { policy = "read" } node_prefix "" { policy = "read" }`})
		s.WantToken("2s1", token, true)
		for _, service := range []string{"web", "db"} {
			s.Place("1s1", service, "10.1.0.1")
			s.Place("2s1", service, "10.2.0.1")
		}
		statuses := func(path string, reads int) (all []string) {
			for range reads {
				all = append(all, s.Nodes["1c1"].Do("GET "+path+"&cached", http.Header{"X-Consul-Token": {token.SecretID}}).Header.Get("X-Cache"))
				time.Sleep(100 * time.Millisecond) // a subscription is answered
				synctest.Wait()
			}
			return all
		}
		for path, want := range map[string]string{
			"/v1/health/service/web?": "HIT", "/v1/catalog/service/web?": "HIT", "/v1/health/service/web?dc=dc2": "MISS",
			"/v1/health/service/web?near=_agent": "MISS", "/v1/health/service/db?": "MISS", "/v1/catalog/services?": "MISS",
		} {
			if got := statuses(path, 5); !slices.Equal(got[3:], []string{want, want}) {
				t.Errorf("%s gives %v, want %s in the end", path, got, want)
			}
		}
		s.Place("1s1", "web", "10.1.0.2")
		time.Sleep(100 * time.Millisecond) // the change is pushed
		if got := statuses("/v1/catalog/service/web?", 2); !slices.Equal(got, []string{"MISS", "HIT"}) {
			t.Errorf("after a change, the reads give %v, want one call", got)
		}
	})
}

// TestCachedListFollowsRightsAtOnce checks that a server's confirmation of the list of services covers the token's rules.
func TestCachedListFollowsRightsAtOnce(t *testing.T) {
	lab.WithSites(t, "1s1 1c1", func(string) string { return lab.Denying(lab.RootToken, true) }, func(s *lab.Sites) {
		const nodes = ` node_prefix "" { policy = "read" }`
		c, token := &cachedTrial{Sites: s}, s.TokenWith("1s1", acl.Policy{Name: "p", Rules: `service "web" { policy = "read" }` + nodes})
		s.Place("1s1", "web", "10.1.0.1")
		for range 2 {
			c.compare("1c1", "1", "/v1/catalog/services?", token.SecretID)
		}
		c.send("1s1", fmt.Sprintf(`PUT /v1/acl/policy/%s {"Name":"p","Rules":%q}`, token.Policies[0].ID, nodes))
		c.compare("1c1", "1", "/v1/catalog/services?", token.SecretID)
	})
}

// TestCachedReadAwaitsNoToken checks that the down policy "allow", under which expired tokens are not used, delays no read by more than a second.
func TestCachedReadAwaitsNoToken(t *testing.T) {
	hcl := func(string) string { return lab.Denying(lab.RootToken, true) + "\n" + `acl { down_policy = "allow" }` }
	lab.WithSites(t, "1s1 1c1", hcl, func(s *lab.Sites) {
		s.Place("1s1", "web", "10.1.0.1")
		read, token := cachedRoutes()["catalog/service"], s.Manager("1s1", "reader", false)
		if _, _, err := read(s, "1c1", readAs(token.SecretID)); err != nil {
			t.Fatal(err)
		}
		s.Sever("1s1", "1c1")
		time.Sleep(time.Minute) // the cached tokens expire
		began := time.Now()
		_, _, _ = read(s, "1c1", readAs(token.SecretID)) // the policy decides about the result
		if took := time.Since(began); took > time.Second {
			t.Errorf("the read has taken %v, want at most a second", took)
		}
	})
}
