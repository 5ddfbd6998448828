// Package identity enrols a machine, and keeps its certificate, gossip keys and tokens current.
//
// docs/internals/enrolment.md has the design. Package trust has the rules, and server/enrolops the leader's part.
package identity

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"

	"consul.internal/internal/durable"
	"consul.internal/internal/untrusted"
	"consul.internal/model/trust"
)

// File is the name of the identity in identity_dir. It is one file, so that a crash cannot separate the key from its certificate.
const File = "identity.json"

const (
	fileFormat = 1
	maxFile    = 1 << 30 // far above a ledger with the most records
)

type envelope struct {
	Format   int
	Sum      uint32 // CRC-32 of Identity, because a server would spread a damaged ledger
	Identity json.RawMessage
}

// Load reads the identity in dir, with its journal. The error wraps fs.ErrNotExist if there is none. Commands use Inspect.
func Load(dir string) (*trust.Identity, error) {
	journal, unreadable := readJournal(dir) // first, because a running agent may move its records into File
	path := filepath.Join(dir, File)
	data, err := untrusted.ReadFile(path, maxFile)
	if err != nil {
		return nil, errUnreadable(err)
	}
	var e envelope
	id := new(trust.Identity)
	intact := json.Unmarshal(data, &e) == nil && e.Format == fileFormat && e.Sum == crc32.ChecksumIEEE(e.Identity)
	if !intact || json.Unmarshal(e.Identity, id) != nil || id.Ledger == nil || len(id.Ledger.Roots) == 0 {
		return nil, errDamaged(path)
	}
	if unreadable != nil {
		return nil, unreadable
	}
	id.Ledger = id.Ledger.Merge(trust.Of(parseJournal(&id.Self, journal)...))
	return id, nil
}

func errUnreadable(cause error) error {
	return fmt.Errorf(`could not read this machine's identity; "consul init" or "consul enroll" creates it: %w`, cause)
}

func errDamaged(path string) error {
	return fmt.Errorf("%s is damaged, or from a later release: restore it, or revoke this machine, delete the file and enrol again", path)
}

// Save replaces the identity in dir. Only the owner can read it.
func Save(dir string, id *trust.Identity) error {
	data, err := json.Marshal(id)
	if err != nil {
		return err
	}
	if data, err = json.Marshal(envelope{fileFormat, crc32.ChecksumIEEE(data), data}); err != nil {
		return err
	}
	if err := durable.MkdirAll(dir); err != nil {
		return err
	}
	if err := durable.WriteFile(filepath.Join(dir, File), data); err != nil {
		return err
	}
	_ = os.Remove(filepath.Join(dir, Journal)) // a journal that remains adds nothing in a merge
	return nil
}
