package resolver

import (
	"errors"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"consul.internal/dnsserver/routing"
)

func TestOffRemovesEmptyFiles(t *testing.T) {
	f := newFake(t, files{resolvConf: stubLine}, nil)
	before := f.files()
	f.put(allOff())
	if err := f.Off(t.Context()); err != nil {
		t.Fatal(err)
	}
	f.wantFiles("after Off", before)
}

// TestFailedWriteChangesNothing limits the size of files, which cuts a write short as a full disk does.
func TestFailedWriteChangesNothing(t *testing.T) {
	f := newFake(t, files{resolvConf: upstreamLine, recursorsFile: "# former\n"}, nil)
	before := f.files()
	signal.Ignore(syscall.SIGXFSZ)
	defer signal.Reset(syscall.SIGXFSZ)
	var usual syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &usual); err != nil {
		t.Fatal(err)
	}
	small := usual
	small.Cur = 1 << 20 // the test's own log must fit
	for _, name := range []string{resolvConf, recursorsFile, routing.LinkRequest(dataDir)} {
		limitErr := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &small)
		writeErr := f.write(name, strings.Repeat("#", 2<<20))
		if err := errors.Join(limitErr, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &usual)); err != nil {
			t.Fatal(err)
		}
		if got := f.read(name); writeErr == nil || got != before[name] {
			t.Fatalf("write(%s) returned %v and left %.40q, want an error and %q", name, writeErr, got, before[name])
		}
	}
	f.wantFiles("after the failures", before)
}

func TestNoLinkInTheConfigurationIsFollowed(t *testing.T) {
	const target, secret = "/etc/secret", "# only for root\n"
	for _, succeeds := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t, files{resolvConf: upstreamLine, target: secret}, nil)
			if err := os.Symlink(f.path(target), f.path(recursorsFile)); err != nil {
				t.Fatal(err)
			}
			if !succeeds {
				delete(f.outputs, "getent hosts c0000201.addr.consul.")
			}
			if err := f.On(t.Context()); (err == nil) != succeeds {
				t.Fatalf("On returned %v", err)
			}
			if copied, _ := os.ReadFile(f.path(recursorsFile)); f.read(target) != secret || string(copied) == secret {
				t.Errorf("On left %q behind the link, and %q in its place", f.read(target), copied)
			}
		})
	}
}
