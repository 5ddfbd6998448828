package disklog

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"

	"consul.internal/internal/durable"
	"consul.internal/internal/untrusted"
)

// Sealed files are small documents that are replaced atomically. The first line contains the file
// type (magic) and the CRC32C of the JSON body that follows.

// maxSealed limits the size of a sealed file. The largest lists the segments of the log, or the serials of all DNS zones.
const maxSealed = 16 << 20

func seal(magic string, body []byte) string {
	return fmt.Sprintf("%s %08x", magic, crc32.Checksum(body, castagnoli))
}

// ReadSealed reads a sealed file into v. It returns a *Damage if the file is corrupt. On error, v is
// left unchanged.
func ReadSealed[T any](path, magic string, v *T) error {
	raw, err := untrusted.ReadTarget(path, maxSealed) // "consul operator raft recover" reads as root
	if err != nil {
		return err
	}
	head, body, _ := bytes.Cut(raw, []byte("\n"))
	if string(head) != seal(magic, body) {
		return &Damage{Path: path, What: "its checksum is wrong"}
	}
	var read T
	if err := json.Unmarshal(body, &read); err != nil {
		return &Damage{Path: path, What: "it cannot be decoded", Err: err}
	}
	*v = read
	return nil
}

// WriteSealed writes v to a sealed file. It is durable when WriteSealed returns.
func WriteSealed(path, magic string, v any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return durable.WriteFile(path, slices.Concat([]byte(seal(magic, body)), []byte("\n"), body))
}
