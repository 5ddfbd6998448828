package paths

import (
	"encoding/binary"
	"errors"
	"io"
	"net/netip"
)

// kind says what a connection carries after its header.
type kind byte

const (
	// kindPackets carries gossip packets in one direction. On a connection to a server port, the receiver acknowledges each batch
	// with one byte.
	kindPackets kind = iota + 1
	// kindGossip is a gossip stream. The receiver first answers with a byte: reached or unreached.
	kindGossip
	// kindServer carries RPC calls or subscriptions. As with kindGossip, the receiver first answers with one byte.
	kindServer
)

const (
	reached byte = iota
	unreached
)

// maxPacket is the size of the largest gossip packet that the pool accepts.
const maxPacket = 4096

var errMalformed = errors.New("the gossip or forwarding connection has a malformed header")

// address is the encoding of a netip.AddrPort.
type address struct {
	IP   [16]byte
	Port uint16
}

func encode(a netip.AddrPort) address { return address{a.Addr().As16(), a.Port()} }

func (a address) decode() netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom16(a.IP).Unmap(), a.Port)
}

// header is sent at the start of each connection, followed by the name of the sender's datacenter.
type header struct {
	Kind     kind
	Hops     uint8 // number of times the connection was forwarded
	To, From address
	NameSize uint8
}

func (h header) write(w io.Writer, datacenter string) error {
	h.NameSize = uint8(len(datacenter))
	b, err := binary.Append(nil, binary.BigEndian, h)
	if err == nil {
		_, err = w.Write(append(b, datacenter...))
	}
	return err
}

func readHeader(r io.Reader) (h header, datacenter string, err error) {
	if err := binary.Read(r, binary.BigEndian, &h); err != nil {
		return h, "", err
	}
	if h.Kind < kindPackets || h.Kind > kindServer {
		return h, "", errMalformed
	}
	name := make([]byte, h.NameSize)
	_, err = io.ReadFull(r, name)
	return h, string(name), err
}

// packet is a gossip packet. peer is the destination, except in the queue Paths.packets, where it is the source.
type packet struct {
	peer netip.AddrPort
	hops uint8
	deaf bool // the sender gets no UDP packets from the receiver
	data []byte
}

// packetHeader is the size of an encoded packet's header: IP address, port, hop count and data length.
const packetHeader = 16 + 2 + 1 + 2

// deafBit encodes packet.deaf in the hop count byte.
const deafBit = 0x80

func (p packet) append(b []byte) []byte {
	ip := p.peer.Addr().As16()
	b = binary.BigEndian.AppendUint16(append(b, ip[:]...), p.peer.Port())
	if p.deaf {
		p.hops |= deafBit
	}
	b = binary.BigEndian.AppendUint16(append(b, p.hops), uint16(len(p.data)))
	return append(b, p.data...)
}

func readPacket(r io.Reader) (packet, error) {
	var h [packetHeader]byte
	if _, err := io.ReadFull(r, h[:]); err != nil {
		return packet{}, err
	}
	size := binary.BigEndian.Uint16(h[19:])
	if size > maxPacket {
		return packet{}, errMalformed
	}
	to := address{[16]byte(h[:16]), binary.BigEndian.Uint16(h[16:])}.decode()
	p := packet{to, h[18] &^ deafBit, h[18]&deafBit != 0, make([]byte, size)}
	_, err := io.ReadFull(r, p.data)
	return p, err
}
