package snapfile

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
	"testing/iotest"
)

// incompressible returns a state that compression does not make smaller.
func incompressible(size int) string {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(b) // the error is always nil
	return string(b)
}

func TestCheckedPassesWholeArchives(t *testing.T) {
	for _, size := range []int{0, 1, checkedPiece - 500, checkedPiece, 3*checkedPiece + 1, 40 * checkedPiece} {
		raw, _ := archive(t, incompressible(size))
		for name, src := range map[string]io.Reader{
			"whole": bytes.NewReader(raw), "half reads": iotest.HalfReader(bytes.NewReader(raw)), "data with EOF": iotest.DataErrReader(bytes.NewReader(raw)),
		} {
			c := NewChecked(src)
			got, err := io.ReadAll(c)
			if err != nil || !bytes.Equal(got, raw) {
				t.Errorf("%d bytes of state, %s: %d bytes of %d, %v", size, name, len(got), len(raw), err)
			}
			if err := c.Close(); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestCheckedNeverCompletesDamagedArchives(t *testing.T) {
	raw, _ := archive(t, incompressible(5*checkedPiece))
	flipped, broken := bytes.Clone(raw), errors.New("disk broke")
	flipped[2*checkedPiece] ^= 1
	for name, src := range map[string]io.Reader{
		"a byte changed": bytes.NewReader(flipped),
		"a piece twice":  io.MultiReader(bytes.NewReader(raw[:2*checkedPiece]), bytes.NewReader(raw[checkedPiece:])),
		"cut off":        bytes.NewReader(raw[:len(raw)-1]),
		"source fails":   io.MultiReader(bytes.NewReader(raw[:3*checkedPiece]), iotest.ErrReader(broken)),
		"no archive":     bytes.NewReader([]byte("rubbish")),
		"empty":          bytes.NewReader(nil),
	} {
		c := NewChecked(src)
		got, err := io.ReadAll(c)
		if err == nil || len(got) >= len(raw) {
			t.Errorf("%s: %d of %d bytes, %v", name, len(got), len(raw), err)
		}
		if name == "source fails" && !errors.Is(err, broken) {
			t.Errorf("%s: error = %v, want %v", name, err, broken)
		}
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	}
}

// TestCheckedClosedEarly checks that Close ends the goroutine of a reader that stopped
// halfway. Close would hang otherwise.
func TestCheckedClosedEarly(t *testing.T) {
	raw, _ := archive(t, incompressible(5*checkedPiece))
	c := NewChecked(bytes.NewReader(raw))
	if _, err := c.Read(make([]byte, 10)); err != nil {
		t.Fatal(err)
	}
	if err := c.Close(); err != nil {
		t.Error(err)
	}
}
