//go:build interop

package machines

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
)

const (
	upstreamName        = "upstream.example" // in the certificate for DNS over TLS
	outsideDomain       = "outside.example"  // the upstream answers all names below it
	defaultSearchDomain = "corp.example"

	nodeName              = "server.node.consul"
	zoneName              = "www.example.org" // the upstream has another address for it
	nameBelowSearchDomain = "db.svc." + defaultSearchDomain
	nameInSearchDomain    = "printer." + defaultSearchDomain // only the upstream has it
	laterName             = "www.later.example"

	// repeats is how often a name is looked up, because a resolver that asks two servers is sometimes right.
	repeats = 10
)

// resolves returns an error unless the client's own resolver returns only the address of host for name, every time.
func (s *site) resolves(name string, host byte) error {
	out, err := s.client.try("getent ahosts" + strings.Repeat(" "+name+".", repeats))
	if err != nil {
		return fmt.Errorf("%s does not resolve every time (getent has the status %d)", name, exitStatus(err))
	}
	for line := range strings.Lines(out) {
		if got, want := strings.Fields(line)[0], s.network.address(host); got != want {
			return fmt.Errorf("%s resolves to %s, want %s", name, got, want)
		}
	}
	return nil
}

// resolvesOutside asks for a name that no cache has.
func (s *site) resolvesOutside() error { return s.resolves(rand.Text()+"."+outsideDomain, outsideHost) }

func (s *site) resolvesPrivate() error {
	if err := s.resolves(nodeName, serverHost); err != nil {
		return err
	}
	if err := s.resolves(zoneName, privateHost); err != nil {
		return err
	}
	return s.resolves(nameBelowSearchDomain, privateHost)
}

// checkOutside allows no second attempt, because outside names must resolve at all times.
func (s *site) checkOutside() {
	s.t.Helper()
	s.must(s.resolvesOutside())
	s.must(s.resolves(nameInSearchDomain, outsideHost))
	// Docker and kubelet read the second file if systemd-resolved runs.
	s.client.run(`for file in /etc/resolv.conf /run/systemd/resolve/resolv.conf; do [ ! -e $file ] || grep -q ^nameserver $file; done`)
}

// checkRunning checks a client whose agent runs. on says whether the machine's resolver must know the private names.
func (s *site) checkRunning(on bool) {
	s.t.Helper()
	s.checkOutside()
	s.checkAgent()
	if on {
		s.client.await("the private names", s.resolvesPrivate)
	} else {
		s.checkOnlyOutside()
	}
	s.client.insist("consul doctor")
	s.checkOutside()
}

// checkAgent asks port 8600 of both agents for the client's address.
func (s *site) checkAgent() {
	s.t.Helper()
	ask := fmt.Sprintf(`dig @127.0.0.1 -p 8600 +short +tries=1 client.node.consul %s | tee /dev/stderr | grep -qxF %s`,
		s.network.recordType(), s.address)
	s.client.insist(ask)
	s.server.insist(ask)
	// The answers may be from before a restart, so the agent's socket is checked too.
	s.client.insist(fmt.Sprintf(`ss -Hltn src '[%s]:8301' | grep -q .`, s.address))
}

// checkOnlyOutside checks a client whose resolver does not use the agent.
func (s *site) checkOnlyOutside() {
	s.t.Helper()
	s.checkOutside()
	s.must(s.resolves(zoneName, publicHost))
	s.fails("getent ahosts "+nodeName+".", 2)
}

func (s *site) checkStopped() {
	s.t.Helper()
	s.checkOutside()
	s.fails("consul doctor", 1)
	s.fails("getent ahosts "+nodeName+".", 2)
	s.checkOutside()
}

// resolverFiles describes all that a change of the client's resolver may touch.
func (s *site) resolverFiles() []string {
	return strings.Split(s.client.run(`shopt -s nullglob; ls /sys/class/net
		paths=$(echo /etc/resolv.conf* /etc/nsswitch.con[f] /etc/systemd/resolved.conf* /etc/systemd/network/* /run/systemd/network/* \
			/{etc,run}/NetworkManager/conf.d/* /run/systemd/resolve/resolv.con[f] /etc/systemd/system/{,*/}*consul-resolver*)
		find $paths ! -type d -printf '%p: %M %u %l\n' -exec grep -sH . {} ';' | sort -s -t: -k1,1`), "\n")
}

func (s *site) checkResolverFiles(want []string) {
	s.t.Helper()
	s.client.await("the former state of the resolver", func() error {
		got := s.resolverFiles()
		if slices.Equal(got, want) {
			return nil
		}
		return fmt.Errorf("it differs\nnew: %q\nmissing: %q", without(got, want), without(want, got))
	})
}

func without(lines, others []string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(others, line) })
}

// withoutGap runs a script on the client, and fails if one of the names does not resolve at some time during it.
func (s *site) withoutGap(script string, names ...string) {
	s.t.Helper()
	gaps := s.client.run(fmt.Sprintf(`(%s) >&2 &
		while kill -0 $! 2>/dev/null; do
			for name in %s; do getent ahosts $name. >/dev/null || echo "$(date +%%T.%%3N) $name"; done
			sleep 0.05
		done
		wait $!`, script, strings.Join(names, " ")))
	if gaps != "" {
		s.t.Errorf("these lookups failed during %q:\n%s", script, gaps)
	}
}

// fails runs a script on the client, and expects an exit status.
func (s *site) fails(script string, status int) {
	s.t.Helper()
	if out, err := s.client.try(script); exitStatus(err) != status {
		s.t.Fatalf("%q has the status %d, want %d: %v\n%s", script, exitStatus(err), status, err, out)
	}
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}
