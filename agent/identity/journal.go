package identity

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"

	"consul.internal/internal/durable"
	"consul.internal/internal/untrusted"
	"consul.internal/model/trust"
)

// Journal is the name of the file in identity_dir to which a running server appends the records of new client agents, so that an enrolment
// does not rewrite the records of all machines. Every other change rewrites File, and so does the start or stop of an agent that has a
// journal. Save then removes the journal. The journal thus contains no revocations and no duplicate records.
//
// Each line is a checksum and a record. The checksum covers the ID of the server too, so that a journal which a former
// identity has left behind adds nothing. Release 0.4.0 ignores the file, and takes its records from raft.
const Journal = "enrolled.journal"

func journalSum(self *trust.Machine, record []byte) string {
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE(append([]byte(self.ID()), record...)))
}

func appendJournal(dir string, self *trust.Machine, machines []*trust.Machine) error {
	var lines []byte
	for _, m := range machines {
		record, err := json.Marshal(m)
		if err != nil {
			return err
		}
		lines = fmt.Appendf(lines, "%s %s\n", journalSum(self, record), record)
	}
	return durable.Append(filepath.Join(dir, Journal), lines)
}

// readJournal returns the content of the journal in dir, or nothing if there is no journal.
func readJournal(dir string) ([]byte, error) {
	data, err := untrusted.ReadFile(filepath.Join(dir, Journal), maxFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("could not read the records of new machines; check the permissions of identity_dir: %w", err)
	}
	return data, nil
}

// parseJournal decodes a journal. It skips lines with a wrong checksum, such as a line that a crash has truncated.
func parseJournal(self *trust.Machine, data []byte) (machines []*trust.Machine) {
	for line := range bytes.SplitSeq(data, []byte("\n")) {
		sum, record, _ := bytes.Cut(line, []byte(" "))
		m := new(trust.Machine)
		if string(sum) == journalSum(self, record) && json.Unmarshal(record, m) == nil {
			machines = append(machines, m)
		}
	}
	return machines
}
