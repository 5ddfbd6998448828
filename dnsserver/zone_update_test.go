package dnsserver

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"consul.internal/internal/audit"
	"consul.internal/model/changefeed"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/test/zones"
)

// updateLeader answers the updates that a Server forwards.
type updateLeader func(ctx context.Context, message []byte) (rpc.ZoneUpdateReply, error)

func (l updateLeader) Call(ctx context.Context, _ string, in, out any) (err error) {
	*out.(*rpc.ZoneUpdateReply), err = l(ctx, in.(*rpc.ZoneUpdateRequest).Message)
	return err
}

func signedUpdate(t *testing.T, apex string, lines ...string) *dns.Msg {
	return zones.Update(t, apex, lines...).SetTsig("key.", dns.HmacSHA256, 300, 1)
}

func TestUpdatesRefusedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := ownNames(t, nil, zones.New(t, "z", dnszone.Settings{}))
		core, logs := observer.New(zap.WarnLevel)
		s.deps.Logger, s.deps.Caller = zap.New(core), updateLeader(func(context.Context, []byte) (_ rpc.ZoneUpdateReply, _ error) {
			t.Error("the update was forwarded")
			return
		})
		for _, c := range []struct {
			m    *dns.Msg
			want int
		}{
			{zones.Update(t, "z.", "delete a.z. A"), dns.RcodeRefused},
			{signedUpdate(t, "y."), dns.RcodeNotAuth},
			{signedUpdate(t, "sub.z."), dns.RcodeNotAuth},
			{signedUpdate(t, "z.").SetTsig("second.", dns.HmacSHA256, 300, 1), dns.RcodeFormatError},
			{&dns.Msg{MsgHdr: dns.MsgHdr{Opcode: dns.OpcodeUpdate}}, dns.RcodeFormatError},
		} {
			if r := ask(t, s, c.m, false); r.Rcode != c.want || r.Opcode != dns.OpcodeUpdate {
				t.Errorf("%v: got %v", c.m, r)
			}
		}
		if all := logs.All(); len(all) != 1 || !bytes.Contains(fmt.Append(nil, all[0].ContextMap()), []byte("not signed")) {
			t.Errorf("the log has %v", all)
		}
	})
}

func TestUpdatesAreAudited(t *testing.T) {
	s, _ := ownNames(t, nil, zones.New(t, "z", dnszone.Settings{}))
	path := filepath.Join(t.TempDir(), "audit.json")
	var err error
	deps := audit.Deps{Dropped: func(uint64) {}, Log: zap.NewNop()}
	if s.deps.Audit, err = audit.Open([]audit.Sink{{Path: path, Mode: 0o600}}, deps); err != nil {
		t.Fatal(err)
	}
	send := func(m *dns.Msg, reply rpc.ZoneUpdateReply, err error) {
		s.deps.Caller = updateLeader(func(context.Context, []byte) (rpc.ZoneUpdateReply, error) { return reply, err })
		s.respond(wireOf(t, m), make([]byte, udpBuffer), client{addr: netip.MustParseAddr("10.0.0.7"), port: 99, tcp: true})
	}
	done, small := rpc.ZoneUpdateReply{Verified: true}, signedUpdate(t, "Z.", "present c.z. A", "delete B.z. A", "add b.z. TXT x", "add a.z. TXT x")
	send(small, done, nil)
	send(small, rpc.ZoneUpdateReply{Verified: true, Rcode: dns.RcodeRefused}, nil)
	send(small, rpc.ZoneUpdateReply{}, context.DeadlineExceeded)
	send(small, rpc.ZoneUpdateReply{Rcode: dns.RcodeNotAuth}, nil)
	send(question("z.", dns.TypeSOA).SetTsig("key.", dns.HmacSHA256, 300, 1), done, nil)
	var lines []string
	for i := range 500 {
		lines = append(lines, fmt.Sprintf("delete %s%d.z. A", strings.Repeat("<", 60), i))
	}
	send(signedUpdate(t, "z.", lines...), done, nil)
	if err := s.deps.Audit.Close(); err != nil {
		t.Fatal(err)
	}
	text, _ := os.ReadFile(path) // an empty text fails below
	var got []string
	large := map[string]int{}
	for line := range bytes.Lines(text) {
		var e struct {
			Payload struct {
				ID   string
				Auth struct {
					Key string `json:"tsig_key"`
				}
				Request struct {
					From  string `json:"remote_addr"`
					Zone  string
					Names []string
				}
				Response struct{ Status, Outcome string }
			}
		}
		if err := json.Unmarshal(line, &e); err != nil {
			t.Fatalf("decoding failed: %v; line %s", err, line)
		}
		if p := e.Payload; len(got) < 3 {
			got = append(got, fmt.Sprint(p.Auth, p.Request, p.Response))
		} else {
			large[p.ID] += len(p.Request.Names)
		}
	}
	const request = "{key} {10.0.0.7:99 z [a.z b.z]} "
	want := []string{request + "{NOERROR done}", request + "{REFUSED refused}", request + "{SERVFAIL failed}"}
	if !slices.Equal(got, want) || !slices.Equal(slices.Collect(maps.Values(large)), []int{len(lines)}) {
		t.Errorf("got %q, and these names of the large update: %v", got, large)
	}
}

func TestSignedSOAQueryIsForwarded(t *testing.T) {
	s, _ := ownNames(t, nil, zones.New(t, "z", dnszone.Settings{}))
	s.deps.Caller = updateLeader(func(context.Context, []byte) (rpc.ZoneUpdateReply, error) {
		return rpc.ZoneUpdateReply{Rcode: dns.RcodeNotAuth}, nil
	})
	signed := func(name string, qtype uint16) *dns.Msg {
		return question(name, qtype).SetTsig("key.", dns.HmacSHA256, 300, 1)
	}
	for m, forwarded := range map[*dns.Msg]bool{
		signed("a.Z.", dns.TypeSOA): true, signed("z.", dns.TypeA): false, signed("consul.", dns.TypeSOA): false,
		question("z.", dns.TypeSOA): false,
	} {
		if r := ask(t, s, m, false); (r.Rcode == dns.RcodeNotAuth) != forwarded {
			t.Errorf("%v: got %v", m, r)
		}
	}
}

func TestBadUpdatesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := ownNames(t, nil, zones.New(t, "z", dnszone.Settings{}))
		forwarded, valid := 0, true
		s.deps.Caller = updateLeader(func(context.Context, []byte) (rpc.ZoneUpdateReply, error) {
			forwarded++
			return rpc.ZoneUpdateReply{Verified: valid, Rcode: dns.RcodeNotAuth}, nil
		})
		wire, _ := signedUpdate(t, "z.").Pack()
		send := func(when string, from client, want int) {
			forwarded = 0
			for range 100 {
				s.respond(wire, make([]byte, udpBuffer), from)
			}
			if forwarded != want {
				t.Errorf("%s: %d updates were forwarded, want %d", when, forwarded, want)
			}
		}
		send("valid", client{addr: local}, 100)
		valid = false
		send("invalid", client{addr: local}, badUpdates)
		valid = true
		send("over TCP", client{addr: local, tcp: true}, 100)
		send("from another network", client{addr: netip.MustParseAddr("10.0.0.1")}, 100)
		time.Sleep(time.Second)
		send("a second later", client{addr: local}, 100)
	})
}

func TestUpdatesWhilePrimaryIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := ownNames(t, nil, zones.New(t, "z", dnszone.Settings{}))
		var forwarded atomic.Int64
		s.deps.Caller = updateLeader(func(ctx context.Context, _ []byte) (rpc.ZoneUpdateReply, error) {
			forwarded.Add(1)
			<-ctx.Done()
			return rpc.ZoneUpdateReply{}, ctx.Err()
		})
		var wg sync.WaitGroup
		began := time.Now()
		for range 2 * maxUpdates {
			wg.Go(func() {
				if r := ask(t, s, signedUpdate(t, "z."), true); r.Rcode != dns.RcodeServerFailure {
					t.Errorf("got %v", r)
				}
			})
		}
		if wg.Wait(); forwarded.Load() != maxUpdates || time.Since(began) != updateTimeout {
			t.Errorf("%d updates were forwarded, and took %s", forwarded.Load(), time.Since(began))
		}
	})
}

func TestUpdateWaitsForItsRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := zones.New(t, "z", dnszone.Settings{})
		s, dir := ownNames(t, nil, z)
		next := zones.Edit(t, z, "set a.z A 10.0.0.1")
		s.deps.Caller = updateLeader(func(context.Context, []byte) (rpc.ZoneUpdateReply, error) {
			return rpc.ZoneUpdateReply{Verified: true, Index: next.ModifyIndex}, nil
		})
		began := time.Now()
		if r := ask(t, s, signedUpdate(t, "z."), false); r.Rcode != dns.RcodeSuccess || time.Since(began) != updateWait {
			t.Errorf("without the records: %v after %s", r, time.Since(began))
		}
		time.AfterFunc(updateWait/2, func() { dir.Apply(changefeed.Batch{Index: 8, Changes: zones.Feed(next)}) })
		began = time.Now()
		ask(t, s, signedUpdate(t, "z."), false)
		if r := ask(t, s, question("a.z.", dns.TypeA), false); len(r.Answer) != 1 || time.Since(began) >= updateWait {
			t.Errorf("got %v after %s", r, time.Since(began))
		}
	})
}

func TestLargeUpdateIsForwardedUnchanged(t *testing.T) {
	s, _ := ownNames(t, nil, zones.New(t, "z", dnszone.Settings{}))
	var lines []string
	for i := range 2000 {
		lines = append(lines, fmt.Sprintf("add h%d.z. 5 A 10.0.0.1", i))
	}
	wire, _ := signedUpdate(t, "z.", lines...).Pack()
	const reply = "the leader's reply"
	s.deps.Caller = updateLeader(func(_ context.Context, message []byte) (rpc.ZoneUpdateReply, error) {
		if !bytes.Equal(message, wire) {
			t.Error("the message has changed")
		}
		return rpc.ZoneUpdateReply{Verified: true, Message: []byte(reply)}, nil
	})
	if err := s.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	c, err := dns.Dial("tcp", s.Addrs()[0].String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for range 2 {
		if _, err := c.Write(wire); err != nil {
			t.Fatal(err)
		}
		if got, err := c.ReadMsgHeader(nil); string(got) != reply {
			t.Fatalf("got %q, %v", got, err)
		}
	}
}
