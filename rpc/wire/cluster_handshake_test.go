package wire_test

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"consul.internal/internal/fault"
	"consul.internal/rpc/wire"
)

func TestGreeting(t *testing.T) {
	for _, tt := range []struct {
		name, has, datacenter, cluster string
		refusal                        string
		logged                         int
	}{
		{"the expected server", clusterA, "dc2", clusterA, "", 0},
		{"any cluster", clusterA, "dc2", "", "", 0},
		{"another datacenter", clusterA, "dc3", "", `belongs to datacenter "dc2" instead of dc3`, 1},
		{"another cluster", clusterA, "dc2", clusterB, `belongs to cluster "` + clusterA, 1},
		{"no cluster yet", "", "dc2", clusterA, "has not joined a cluster yet", 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			server := open(t, wire.DefaultConfig(), wire.Deps{Datacenter: "dc2", ClusterID: cluster(tt.has)})
			echo(t, server.Calls())
			echo(t, server.Names())
			core, logs := observer.New(zap.WarnLevel)
			m := dialer(t, wire.Deps{Logger: zap.New(core)})
			to := wire.Remote{Addr: server.Addr().String(), Datacenter: tt.datacenter, Cluster: tt.cluster}
			calls, err := m.DialRemoteCalls(testContext(t), to)
			if err != nil {
				t.Fatal(err)
			}
			defer calls.Close()
			names, err := m.DialRemoteNames(testContext(t), to)
			if err != nil {
				t.Fatal(err)
			}
			defer names.Close()
			for _, c := range []net.Conn{calls, names} {
				err := speak(c)
				refused := errors.Is(err, fault.Unavailable) && strings.Contains(err.Error(), tt.refusal)
				if (tt.refusal == "" && err != nil) || (tt.refusal != "" && !refused) {
					t.Errorf("got %v, want the refusal %q", err, tt.refusal)
				}
			}
			if logs.Len() != tt.logged {
				t.Errorf("logged %v, want %d lines", logs.All(), tt.logged)
			}
		})
	}
}

// The dialer sends its data before any answer, and takes a server that closes the connection, as 0.2.0 does, for the wrong one.
func TestGreetingAtAnOldServer(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	var replaced string
	m := dialer(t, wire.Deps{Replaced: func(addr string) { replaced = addr }})
	c, err := m.DialRemoteCalls(testContext(t), wire.Remote{Addr: l.Addr().String(), Datacenter: "dc2", Cluster: "c"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := io.WriteString(c, "word"); err != nil {
		t.Fatal(err)
	}
	old, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	const want = "\xc4\x03dc2\x01c\xc2word"
	got := make([]byte, len(want))
	if _, err := io.ReadFull(old, got); err != nil || string(got) != want {
		t.Errorf("the server got %q, %v", got, err)
	}
	_ = old.Close()
	if _, err := c.Read(got); err == nil || !strings.Contains(err.Error(), "did not confirm") {
		t.Errorf("got %v", err)
	}
	if replaced != l.Addr().String() {
		t.Errorf("the server at %q counts as replaced", replaced)
	}
}

func TestInvalidGreetings(t *testing.T) {
	server := open(t, wire.DefaultConfig(), wire.Deps{Datacenter: "dc2"})
	for _, greeting := range []string{"\xc4\xff", "\xc4\x03dc2\x41", "\xc4\x03dc2\x00\xc1", "\xc4\x03dc2\x00\xc4"} {
		c, err := net.Dial("tcp", server.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(c, greeting); err != nil {
			t.Fatal(err)
		}
		if got, _ := io.ReadAll(c); len(got) > 0 {
			t.Errorf("%q was answered with %q", greeting, got)
		}
		_ = c.Close()
	}
	if stats := server.Stats(); stats.Refused != 4 {
		t.Errorf("got %+v, want 4 refusals", stats)
	}
}
