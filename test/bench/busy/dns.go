//go:build linux

package main

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

// packQuery returns a query for the A records of a name. It has an OPT record, without which a reply cannot be marked as stale.
func packQuery(id uint16, name string) []byte {
	query := binary.BigEndian.AppendUint16(make([]byte, 0, 64), id)
	query = append(query, 0, 0, 0, 1, 0, 0, 0, 0, 0, 1) // no flags, one question, one additional record
	for label := range strings.SplitSeq(name, ".") {
		query = append(append(query, byte(len(label))), label...)
	}
	query = append(query, 0, 0, 1, 0, 1)                     // the root, type A, class IN
	return append(query, 0, 0, 41, 4, 208, 0, 0, 0, 0, 0, 0) // OPT for 1,232 bytes
}

func knownName(service int) string { return serviceName(service) + ".service.consul" }

// An answer is what the benchmark reads from a reply.
type answer struct {
	id        uint16
	code      dnsmessage.RCode
	addresses []netip.Addr
	stale     bool
}

func parseAnswer(reply []byte) (answer, error) {
	const extendedError, staleAnswer = 15, 3 // RFC 8914
	var m dnsmessage.Message
	if err := m.Unpack(reply); err != nil {
		return answer{}, err
	}
	a := answer{id: m.ID, code: m.RCode}
	for _, record := range m.Answers {
		if body, ok := record.Body.(*dnsmessage.AResource); ok {
			a.addresses = append(a.addresses, netip.AddrFrom4(body.A))
		}
	}
	for _, record := range m.Additionals {
		if body, ok := record.Body.(*dnsmessage.OPTResource); ok {
			a.stale = slices.ContainsFunc(body.Options, func(o dnsmessage.Option) bool {
				return o.Code == extendedError && len(o.Data) >= 2 && binary.BigEndian.Uint16(o.Data) == staleAnswer
			})
		}
	}
	return a, nil
}

// isRight reports whether the answer contains each address of the service once, and no other address. It may lack the nodes
// in mayLack, which is sorted.
func (a answer) isRight(service int, mayLack []int) bool {
	found := 0
	for i := range perService {
		node := nodeOf(service, i)
		if slices.Contains(a.addresses, nodeAddress(node)) {
			found++
		} else if _, optional := slices.BinarySearch(mayLack, node); !optional {
			return false
		}
	}
	return a.code == dnsmessage.RCodeSuccess && found == len(a.addresses)
}

// askKnownNames asks for each known name once. It fails unless all answers are right and current, and lack the drained nodes.
func askKnownNames(server netip.AddrPort, drained []int) error {
	const batch = 20 // divides knownNames
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(server))
	if err != nil {
		return err
	}
	defer conn.Close()
	var faults []error
	buffer := make([]byte, 1500)
	for first := 0; first < knownNames; first += batch {
		if err := conn.SetDeadline(time.Now().Add(time.Second)); err != nil {
			return err
		}
		for service := first; service < first+batch; service++ {
			if _, err := conn.Write(packQuery(uint16(service), knownName(service))); err != nil {
				return err
			}
		}
		for range batch {
			n, err := conn.Read(buffer)
			if err != nil {
				return err
			}
			a, err := parseAnswer(buffer[:n])
			if err != nil {
				return err
			}
			hasDrained := slices.ContainsFunc(drained, func(node int) bool { return slices.Contains(a.addresses, nodeAddress(node)) })
			if a.stale || hasDrained || !a.isRight(int(a.id), drained) {
				faults = append(faults, fmt.Errorf("%s answers %s with %v %v (stale: %t, drained nodes: %v)",
					server, knownName(int(a.id)), a.code, a.addresses, a.stale, drained))
			}
		}
	}
	if len(faults) > 0 {
		return fmt.Errorf("%d answers are wrong; %w", len(faults), faults[0])
	}
	return nil
}
