package snapfile

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSnapshotOfConsul(t *testing.T) {
	const path = "testdata/consul-1.7.3.snap" // saved from an empty cluster
	original, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := Recognize(path); !errors.Is(err, ErrConsul) {
		t.Errorf("Recognize: %v", err)
	}
	dir := t.TempDir()
	swapped := repack(t, original, func(name string, content []byte) []byte {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
		if lines := strings.SplitAfter(string(content), "\n"); name == sumsName {
			return []byte(lines[1] + lines[0])
		}
		return content
	})
	for _, archive := range [][]byte{original, swapped} {
		_, summarized := Summarize(bytes.NewReader(archive))
		_, opened := Open(bytes.NewReader(archive), dir)
		_, verified := Verify(bytes.NewReader(archive))
		if !errors.Is(summarized, ErrConsul) || !errors.Is(opened, ErrConsul) || verified != nil {
			t.Errorf("Summarize: %v\nOpen: %v\nVerify: %v", summarized, opened, verified)
		}
	}
	f, err := os.Open(filepath.Join(dir, stateName))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := Inspect(f, nil); !errors.Is(err, ErrConsul) {
		t.Errorf("unpacked: %v", err)
	}
	flipped := repack(t, original, func(name string, content []byte) []byte {
		if name == stateName {
			content[100] ^= 1
		}
		return content
	})
	if _, err := Verify(bytes.NewReader(flipped)); err == nil || !strings.Contains(err.Error(), "checksums are wrong") {
		t.Errorf("damaged: %v", err)
	}
	for _, other := range []string{f.Name(), dir, "10.0.0.1:8500"} {
		if err := Recognize(other); err != nil {
			t.Errorf("Recognize(%s): %v", other, err)
		}
	}
}

// repack returns archive with each file replaced by what change returns.
func repack(t *testing.T, archive []byte, change func(name string, content []byte) []byte) []byte {
	in, err := gzip.NewReader(bytes.NewReader(archive))
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	r, w := tar.NewReader(in), tar.NewWriter(z)
	for h, err := r.Next(); err == nil; h, err = r.Next() {
		content, err := io.ReadAll(r)
		content = change(h.Name, content)
		if err = errors.Join(err, add(w, h.Name, int64(len(content)), bytes.NewReader(content))); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(w.Close(), z.Close()); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}
