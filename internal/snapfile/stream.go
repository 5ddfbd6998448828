package snapfile

import (
	"io"
	"sync"
)

// Stream passes an archive's state to the callback without using a temporary file. The data must
// not be trusted until Stream has returned a nil error.
func Stream(archive io.Reader, read func(state io.Reader) error) (Meta, error) {
	r, w := io.Pipe()
	var wg sync.WaitGroup
	var readErr error
	wg.Go(func() {
		readErr = read(r)
		_, _ = io.Copy(io.Discard, r) // let unpack finish; its error is more informative
	})
	meta, err := unpack(archive, w, MaxState)
	_ = w.CloseWithError(err) // always nil
	wg.Wait()
	return meta, or(err, readErr)
}

// Summary identifies a snapshot and counts its records.
type Summary struct {
	Index     uint64
	ClusterID string
	Counts    map[string]int // records by table
}

// Summarize verifies an archive and counts its records. It passes each record to the observers.
func Summarize(archive io.Reader, observers ...func(Record)) (Summary, error) {
	s := Summary{Counts: map[string]int{}}
	meta, err := Stream(archive, func(state io.Reader) error {
		zones := map[string]bool{}
		head, err := Records(state, func(r Record) error {
			for _, observe := range observers {
				observe(r)
			}
			if s.Counts[r.Table]++; r.Table != TableZones {
				return nil
			}
			var part struct{ Head struct{ Name string } }
			err := r.Decode(&part)
			zones[part.Head.Name] = true
			s.Counts[r.Table] = len(zones)
			return err
		})
		s.ClusterID = head.ClusterID
		return err
	})
	s.Index = meta.Index
	return s, err
}
