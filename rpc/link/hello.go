package link

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"strings"
	"unicode"
)

// After the TLS handshake, the dialer and then the hub each send a hello. Each end checks the peer's certificate against the
// datacenter in the peer's hello. The dialer then sends a confirm byte, or hangs up if it already has a link to that server. From
// then on the connection carries yamux.

// maxHello is the maximum size of a hello.
const maxHello = 2 << 10

// confirm is the dialer's last byte of the handshake.
const confirm = 1

// hello is the first message in each direction, encoded as a two-byte length followed by JSON. A hub that refuses the link sets
// only Datacenter and Refusal.
type hello struct {
	Peer
	Process string `json:",omitempty"`
	Refusal string `json:",omitempty"`
}

var (
	errHello  = errors.New("its first message is invalid")
	validName = regexp.MustCompile(`^[a-zA-Z0-9_-]{1,64}$`)
)

func writeHello(w io.Writer, h hello) error {
	body, err := json.Marshal(h)
	if err != nil {
		return err
	}
	_, err = w.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(body))), body...))
	return err
}

// readHello reads and validates a hello. It sanitizes the strings, so that they are safe in logs and terminals.
func readHello(r io.Reader) (h hello, err error) {
	var size uint16
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return h, err
	}
	if size > maxHello {
		return h, errHello
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(r, body); err != nil {
		return h, err
	}
	if json.Unmarshal(body, &h) != nil || !validName.MatchString(h.Datacenter) {
		return hello{}, errHello
	}
	if h.Refusal == "" && (!validName.MatchString(h.ID) || !h.Gossip.IsValid()) {
		return hello{}, errHello
	}
	h.Name, h.Refusal = printable(h.Name, 128), printable(h.Refusal, maxText)
	return h, nil
}

// maxText is the maximum length of peer-supplied text in an error message.
const maxText = 400

// printable shortens a text to limit characters, and replaces those that could control a terminal.
func printable(text string, limit int) string {
	return strings.Map(func(r rune) rune {
		if limit--; limit < 0 {
			return -1
		}
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, text)
}
