//go:build !portable

package caller

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestMatch(t *testing.T) {
	rules := []Rule{{"web", "web.service", -1}, {"db", "", 1}, {"db", "", 1}, {"a", "a", 2}, {"b", "", 2}, {"box", "/docker/12", -1}}
	for c, want := range map[Caller]string{
		{1, "/system.slice/web.service/x"}:            "=web",
		{1, ""}:                                       "=db",
		{2, "/system.slice/a.service"}:                "=a",
		{1, "/docker/12/x"}:                           "=box",
		{2, "/"}:                                      `both "a" and "b"`,
		{0, "/"}:                                      "no service",
		{1, "/docker/123"}:                            "in a container",
		{1, "/system.slice/docker-1.scope"}:           "in a container",
		{65534, "/system.slice/web.service"}:          "user namespace",
		{7, "/user.slice/user@7.service/web.service"}: "unit user@7.service",
	} {
		at, err := Match(rules, c)
		got := fmt.Sprint(err)
		if err == nil {
			got = "=" + rules[at].Service
		}
		if !strings.Contains(got, want) {
			t.Errorf("%d in %s: %s, want %s", c.UID, c.Cgroup, got, want)
		}
	}
}

func TestKernel(t *testing.T) {
	var k Kernel
	defer k.Close()
	for network, addr := range map[string]string{"tcp": "127.0.0.1:0", "unix": t.TempDir() + "/s"} {
		l, err := net.Listen(network, addr)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		program, err := net.Dial(network, l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		c, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_ = program.(interface{ CloseWrite() error }).CloseWrite()
		if who, err := k.Of(c, netip.AddrPort{}, nil); err != nil || int(who.UID) != os.Geteuid() {
			t.Errorf("%s, half closed: %v, %v", network, who, err)
		}
		_ = program.Close()
		if who, err := k.Of(c, netip.AddrPort{}, nil); errors.Is(err, errVanished) != (network == "tcp") {
			t.Errorf("%s, closed: %v, %v", network, who, err)
		}
	}
}

func TestParseDiagOfRandomBytes(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 20000 {
		b := make([]byte, 6+random.IntN(130))
		for i := range b {
			b[i] = []byte{0, 0, 0, 1, 10, 12, diagCgroupID}[random.IntN(7)]
		}
		binary.NativeEndian.PutUint16(b[4:], unix.SOCK_DIAG_BY_FAMILY)
		if _, _, err := parseDiag(b); err == nil && (b[17] != unix.BPF_TCP_ESTABLISHED || [4]byte(b[84:]) == [4]byte{}) {
			t.Fatalf("accepted %x", b)
		}
	}
}
