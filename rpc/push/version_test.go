package push_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fxamacker/cbor/v2"

	"consul.internal/rpc/push"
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

// TestServerRefusesOldAgent has an agent of release 0.2.0, which speaks version 1, and one of release 0.3.0.
func TestServerRefusesOldAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatacenter(t)
		for version, want := range map[int]bool{1: true, 2: false} {
			c := d.dial()
			writeMessage(t, c, map[string]any{"Version": version})
			answer := readUntil(t, c, "Version")
			if got := bytes.Contains(answer, []byte("through the intermediate releases")); got != want {
				t.Errorf("the answer to version %d is %q; advice to upgrade: got %t, want %t", version, answer, got, want)
			}
			c.Close()
		}
	})
}

// TestAgentRefusesOldServer has a server of release 0.2.0, which sends no version, and one of release 0.3.0.
func TestAgentRefusesOldServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, err := push.NewClient()
		if err != nil {
			t.Fatal(err)
		}
		for version, want := range map[int]error{0: push.ErrOldServer, 2: nil} {
			near, far := net.Pipe()
			go func() {
				readUntil(t, far, "Version")
				writeMessage(t, far, map[string]int{"Version": version})
			}()
			s, err := client.Open(t.Context(), near, push.Request{}, time.Second)
			if !errors.Is(err, want) {
				t.Errorf("Open at a server of version %d returned %v, want %v", version, err, want)
			}
			if err == nil {
				s.Close()
			}
		}
	})
}

func TestBuildTagEndsSession(t *testing.T) {
	type hello struct {
		Version        int
		Stamps, Shared bool
	}
	synctest.Test(t, func(t *testing.T) {
		d := newDatacenter(t)
		staysOpen := func(c net.Conn) bool {
			_ = c.SetReadDeadline(time.Now().Add(10 * time.Second))
			_, err := io.Copy(io.Discard, c)
			return errors.Is(err, os.ErrDeadlineExceeded)
		}
		early := d.dial()
		writeMessage(t, early, hello{Version: 2})
		if !staysOpen(early) {
			t.Error("the session of release 0.5.0 has ended")
		}
		d.old.Store(true)
		if staysOpen(early) {
			t.Error("the session stays open after gossip has shown an unsupported release")
		}
		c := d.dial()
		writeMessage(t, c, hello{Version: 2})
		readUntil(t, c, "through the intermediate releases")
		c = d.dial()
		writeMessage(t, c, hello{Version: 2, Shared: true})
		readUntil(t, c, "Shared") // a server is accepted
		c = d.dial()
		writeMessage(t, c, hello{Version: 2, Stamps: true})
		if !staysOpen(c) {
			t.Error("an upgraded agent is refused because of its former build tag")
		}
	})
}
