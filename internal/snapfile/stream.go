package snapfile

import (
	"io"
	"sync"
)

// Stream passes the state of an archive to read, without a temporary file. What read has
// seen is verified only once Stream has returned without an error.
func Stream(archive io.Reader, read func(state io.Reader) error) (Meta, error) {
	r, w := io.Pipe()
	var wg sync.WaitGroup
	var readErr error
	wg.Go(func() {
		readErr = read(r)
		_, _ = io.Copy(io.Discard, r) // lets unpack finish, whose error says more
	})
	meta, err := unpack(archive, w, MaxState)
	_ = w.CloseWithError(err) // always nil
	wg.Wait()
	return meta, or(err, readErr)
}

// Summary has the size of an archive's state.
type Summary struct {
	Index     uint64
	ClusterID string
	Counts    map[string]int // records by table
}

// Summarize verifies an archive and counts its records.
func Summarize(archive io.Reader) (Summary, error) {
	s := Summary{Counts: map[string]int{}}
	meta, err := Stream(archive, func(state io.Reader) error {
		head, err := Records(state, func(r Record) error { s.Counts[r.Table]++; return nil })
		s.ClusterID = head.ClusterID
		return err
	})
	s.Index = meta.Index
	return s, err
}
