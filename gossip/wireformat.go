package gossip

import (
	"encoding/binary"
	"slices"

	"github.com/hashicorp/memberlist"
)

// Message types of memberlist's wire protocol, which it does not export. A wireUser message contains a serf message.
const (
	wirePing         = 0
	wireIndirectPing = 1
	wireAck          = 2
	wireSuspect      = 3
	wireAlive        = 4
	wireDead         = 5
	wirePushPull     = 6
	wireCompound     = 7
	wireUser         = 8
	wireNack         = 11
	wireChecksum     = 12
	wireError        = 13
)

// pingMessage is a direct or an indirect probe of Node. The answer goes to the source.
type pingMessage struct {
	SeqNo      uint32
	Node       string
	SourceAddr []byte
	SourcePort uint16

	Target []byte `codec:",omitempty"` // this field and the following ones are for indirect probes
	Port   uint16 `codec:",omitempty"`
	Nack   bool   `codec:",omitempty"`
}

type ackMessage struct {
	SeqNo   uint32
	Payload []byte // a version byte and the sender's coordinate
}

// suspectMessage says that Node is suspected or dead.
type suspectMessage struct {
	Incarnation uint32
	Node, From  string
}

// nodeMessage describes a member. An alive message sets Node, and a state exchange sets Name and State.
type nodeMessage struct {
	Node, Name  string                   `codec:",omitempty"`
	State       memberlist.NodeStateType `codec:",omitempty"`
	Incarnation uint32
	Addr        []byte
	Port        uint16
	Meta        []byte
	Vsn         []byte // the lowest, highest and current version of memberlist's protocol, and then those of serf's
}

// stateHeader begins a state exchange. The nodes follow it, and then serf's state.
type stateHeader struct {
	Nodes, UserStateLen int
	Join                bool
}

// serfState is serf's part of a state exchange, without the user events.
type serfState struct {
	LTime, EventLTime, QueryLTime uint64
	StatusLTimes                  map[string]uint64
	LeftMembers                   []string
}

// pack is like encode, but for the types in this file, whose encoding cannot fail.
func pack(kind byte, v any) []byte {
	msg, _ := encode(kind, v)
	return msg
}

// splitPacket returns the messages of a decrypted packet, each of at least two bytes. It unpacks only one level, because memberlist
// never nests compound messages. It skips the checksum, because encryption or TLS has protected the packet.
func splitPacket(packet []byte) (parts [][]byte) {
	const checksumSize = 1 + 4
	if len(packet) >= checksumSize && packet[0] == wireChecksum {
		packet = packet[checksumSize:]
	}
	if len(packet) < 2 {
		return nil
	}
	if packet[0] != wireCompound {
		return [][]byte{packet}
	}
	start := 2 + 2*int(packet[1])
	if len(packet) < start {
		return nil
	}
	for size := range slices.Chunk(packet[2:start], 2) {
		end := start + int(binary.BigEndian.Uint16(size))
		if end > len(packet) || end < start+2 {
			return nil
		}
		parts, start = append(parts, packet[start:end]), end
	}
	return parts
}

// joinPacket is the reverse of splitPacket.
func joinPacket(parts [][]byte) []byte {
	if len(parts) < 2 {
		return slices.Concat(parts...)
	}
	packet := []byte{wireCompound, byte(len(parts))}
	for _, part := range parts {
		packet = binary.BigEndian.AppendUint16(packet, uint16(len(part)))
	}
	return append(packet, slices.Concat(parts...)...)
}
