package enroll

import (
	"bytes"
	"testing"

	"consul.internal/rpc"
)

// FuzzReceive checks that no request above the limit is decoded, and none panics.
func FuzzReceive(f *testing.F) {
	for _, size := range []int{0, 100, maxRequest} {
		var b bytes.Buffer
		if err := send(&b, request{Sign: &rpc.CASignRequest{CSR: string(make([]byte, size))}}); err != nil {
			f.Fatal(err)
		}
		f.Add(b.Bytes())
		f.Add(b.Bytes()[:b.Len()/2])
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var in request
		if receive(bytes.NewReader(data), maxRequest, &in) == nil && in.Sign != nil && (len(in.Sign.CSR) >= maxRequest || checkAgent(in.Sign) == nil) {
			t.Errorf("accepted a request of %d bytes", len(data))
		}
	})
}
