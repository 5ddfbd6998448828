package push_test

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fxamacker/cbor/v2"

	"consul.internal/model/changefeed"
	"consul.internal/rpc/push"
	"consul.internal/view"
)

func writeMessage(t *testing.T, c net.Conn, v any) {
	t.Helper()
	data, err := cbor.Marshal(v)
	if err == nil {
		_, err = c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(data))), data...))
	}
	if err != nil {
		t.Error(err)
	}
}

// readUntil returns the first frame that contains text.
func readUntil(t *testing.T, c net.Conn, text string) []byte {
	t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(time.Minute))
	for {
		var n uint32
		err := binary.Read(c, binary.BigEndian, &n)
		frame := make([]byte, n)
		if err == nil {
			_, err = io.ReadFull(c, frame)
		}
		if err != nil {
			t.Errorf("no frame with %q: %v", text, err)
		}
		if err != nil || bytes.Contains(frame, []byte(text)) {
			return frame
		}
	}
}

const legacyName = "\x00policy/billing"

// TestServerSpeaksTheAgentsVersion has agents of both versions at one server, which shares the encoding of events.
func TestServerSpeaksTheAgentsVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatacenter(t)
		policy := &changefeed.Document{Policy: &changefeed.Policy{Service: "billing", DefaultIntention: "deny"}}
		d.feed.Apply(changefeed.Batch{Index: 1, Changes: []changefeed.Change{{Op: changefeed.DocumentSet, Document: policy}}})
		for _, version := range []int{1, 2, 1} {
			c, subject := d.dial(), view.PolicySubject("billing")
			if version == 1 {
				subject = view.Subject{Kind: view.KindService, Name: legacyName}
			}
			writeMessage(t, c, map[string]any{"Version": version})
			readUntil(t, c, "Version")
			writeMessage(t, c, view.Ask{Subject: subject})
			frame := readUntil(t, c, "deny")
			if bytes.Contains(frame, []byte(legacyName)) != (version == 1) || bytes.Contains(frame, []byte("Document")) != (version == 2) {
				t.Errorf("version %d gets %q", version, frame)
			}
			c.Close()
		}
	})
}

func TestAgentSpeaksTheServersVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, err := push.NewClient()
		if err != nil {
			t.Fatal(err)
		}
		for _, answer := range []map[string]int{{}, {"Version": 2}} {
			near, far := net.Pipe()
			go func() {
				readUntil(t, far, "Version")
				writeMessage(t, far, answer)
			}()
			s, err := client.Open(t.Context(), near, push.Request{}, time.Second)
			if err == nil {
				err = s.Send(view.Ask{Subject: view.PolicySubject("billing")})
			}
			if err != nil {
				t.Fatal(err)
			}
			if ask := readUntil(t, far, "billing"); bytes.Contains(ask, []byte(legacyName)) != (len(answer) == 0) {
				t.Errorf("a server that answers %v gets %q", answer, ask)
			}
			s.Close()
		}
	})
}
