// Package keys tests the agent's KV store, sessions and locks against third-party software
// that relies on them: Patroni with PostgreSQL, python-consul, the npm package consul, and
// libkv's leader election. It is a separate module because those programs may not be
// installed. It contains only tests.
package keys
