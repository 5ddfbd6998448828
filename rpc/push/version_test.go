package push_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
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

// TestAgentRefusesOldServer has a server of release 0.2.0, which sends no version, and a current one.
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

func TestServerRefusesOldAgent(t *testing.T) {
	type hello struct {
		Version        int
		Stamps, Shared bool
	}
	synctest.Test(t, func(t *testing.T) {
		d := newDatacenter(t)
		for h, want := range map[hello]bool{
			{Version: 1, Stamps: true}: true, {Version: 2}: true, {Version: 2, Stamps: true}: false, {Version: 2, Shared: true}: false,
		} {
			c := d.dial()
			writeMessage(t, c, h)
			answer := readUntil(t, c, "Version")
			if got := bytes.Contains(answer, []byte("through the intermediate releases")); got != want {
				t.Errorf("the answer to %+v is %q; advice to upgrade: got %t, want %t", h, answer, got, want)
			}
			c.Close()
		}
	})
}
