//go:build linux

package operations

import (
	"fmt"
	"net/http"
)

// rules returns a policy with two rules for each of n services and folders. salt makes it differ from others.
func rules(n, salt int) string {
	each := func(i int) string {
		return fmt.Sprintf("service \"s%d\" { policy = \"read\" }\nkey_prefix \"tree/d%[1]d/\" { policy = \"write\" }\n", i)
	}
	return list(n, "", each) + fmt.Sprintf(`node_prefix "" { policy = "read" }
		service "big" { policy = "read" }
		key "salt%d" { policy = "read" }`, salt)
}

// tokens has a server and a client agent with the default policy deny, and a policy of 1,000 rules.
func tokens(l *lab) (func(), []operation) {
	const root = "11111111-2222-3333-4444-555555555555"
	server, client := l.agent("server", 1), l.agent("client", 4)
	server.token, client.token = root, root
	newPolicy := func(name, rules string) string {
		server.create(http.MethodPut, "/v1/acl/policy", fmt.Sprintf(`{"Name":%q,"Rules":%q}`, name, rules))
		return name
	}
	newToken := func(policy string) string {
		return server.create(http.MethodPut, "/v1/acl/token", fmt.Sprintf(`{"Policies":[{"Name":%q}]}`, policy)).SecretID
	}
	var large string
	start := func() {
		settings := "acl {\nenabled = true\ndefault_policy = \"deny\"\ntokens {\nagent = %q\n%s = %[1]q\n}\n}"
		server.start(onlyServer, fmt.Sprintf(settings, root, "initial_management"))
		client.start(l.joining(1), fmt.Sprintf(settings, root, "default"))
		client.awaitWrites("")
		server.fillCatalog(250)
		server.fillKeys("tree", 2000)
		large = newToken(newPolicy("large", rules(500, 0)))
		newPolicy("small", rules(2, 0))
		l.parallel(0, 200, 32, func(int) { newToken("small") })
	}
	read := func(name string, n int, a *agent, path string, want mark) operation {
		return l.timed(name, n, 4, func(int) { a.as(large).get(path, want) })
	}
	firstUse := func(name string, n int, policyOf func(i int) string) operation {
		unused := make(chan string, n)
		return l.timed(name, n, 1,
			func(int) { client.as(<-unused).get("/v1/agent/services", has("{}")) }, func(i int) { unused <- newToken(policyOf(i)) })
	}
	key, content := "/v1/kv/tree/d1/key-100", has(encodedValue)
	return start, []operation{
		read("kv get", 500, server, key, content),
		read("kv get, at client", 400, client, key, content),
		read("kv recurse 2000", 10, server, "/v1/kv/tree/d?recurse", keys(2000)),
		read("health 3, at client", 300, client, "/v1/health/service/s1", instances(3)),
		read("health 250, cached, at client", 15, client, "/v1/health/service/big?cached", instances(250)),
		read("health 250", 15, server, "/v1/health/service/big", instances(250)),
		read("catalog services", 40, server, "/v1/catalog/services", services(251)),
		read("health state any", 8, server, "/v1/health/state/any", checks(1000)),
		read("token read self", 300, server, "/v1/acl/token/self", has(`"Name":"large"`)),
		server.getter("token list 200", 10, "/v1/acl/tokens", mark{`"Name":"small"`, 200}),
		server.getter("policy read, 1000 rules", 50, "/v1/acl/policy/name/large", mark{"key_prefix", 500}),
		l.timed("token create", 60, 1, func(int) { newToken("small") }),
		l.timed("token create, 1000 rules", 30, 1, func(int) { newToken("large") }),
		l.timed("policy create, 1000 rules", 4, 1, func(i int) { newPolicy(fmt.Sprint("p", i), rules(500, i+1)) }),
		firstUse("first use of a token, at client", 40, func(int) string { return "small" }),
		firstUse("first use of a token, 1000 rules, at client", 20, func(int) string { return "large" }),
		firstUse("first use of a policy, 1000 rules, at client", 4, func(i int) string { return newPolicy(fmt.Sprint("u", i), rules(500, -i-1)) }),
		l.timed("kv put and get", 100, 1, func(i int) {
			server.as(large).put("/v1/kv/tree/d1/x", fmt.Sprint(i), stored)
			server.as(large).get("/v1/kv/tree/d1/x", has(`"Key":"tree/d1/x"`))
		}),
		l.timed("token create, then kv get", 40, 1, func(int) {
			newToken("small")
			server.as(large).get(key, content)
		}),
	}
}
