//go:build !portable

package configs

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"io"
	"iter"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// This file reads what package net does not report. If a source cannot be read, its result is empty,
// unless the function returns an error.

// maxTable limits how much of a table in /proc is read, because a router may have a million routes.
const maxTable = 1 << 20

// rows returns the fields of those lines of a table that have at least this many columns.
func rows(path string, columns int) iter.Seq[[]string] {
	return func(yield func([]string) bool) {
		f, err := os.Open(path)
		if err != nil {
			return
		}
		defer f.Close()
		for lines := bufio.NewScanner(io.LimitReader(f, maxTable)); lines.Scan(); {
			if fields := strings.Fields(lines.Text()); len(fields) >= columns && !yield(fields) {
				return
			}
		}
	}
}

func temporaryAddrs() map[netip.Addr]bool {
	found := map[netip.Addr]bool{}
	for row := range rows("/proc/net/if_inet6", 6) { // address, index, prefix length, scope, flags, name
		bytes, _ := hex.DecodeString(row[0])
		flags, _ := strconv.ParseUint(row[4], 16, 32)
		if a, ok := netip.AddrFromSlice(bytes); ok && flags&unix.IFA_F_TEMPORARY != 0 {
			found[a] = true
		}
	}
	return found
}

func defaultRouteInterfaces() map[string]bool {
	found := map[string]bool{}
	for row := range rows("/proc/net/route", 8) {
		if name, mask := row[0], row[7]; mask == "00000000" {
			found[name] = true
		}
	}
	for row := range rows("/proc/net/ipv6_route", 10) {
		if name, bits := row[9], row[1]; bits == "00" && name != "lo" { // the kernel lists "unreachable" under lo
			found[name] = true
		}
	}
	return found
}

// subnetsByInterface returns the addresses of all interfaces by their index. Interface.Addrs would read all addresses of the machine
// for each interface.
func subnetsByInterface([]net.Interface) (map[int][]netip.Prefix, error) {
	dump, err := syscall.NetlinkRIB(unix.RTM_GETADDR, unix.AF_UNSPEC)
	if err != nil {
		return nil, os.NewSyscallError("netlinkrib", err)
	}
	messages, err := syscall.ParseNetlinkMessage(dump)
	found := map[int][]netip.Prefix{}
	for _, m := range messages {
		if m.Header.Type != unix.RTM_NEWADDR || len(m.Data) < unix.SizeofIfAddrmsg {
			continue
		}
		bits, index, attributes := int(m.Data[1]), int(binary.NativeEndian.Uint32(m.Data[4:])), m.Data[unix.SizeofIfAddrmsg:]
		own := attribute(attributes, unix.IFA_LOCAL) // on a point-to-point link, IFA_ADDRESS is the peer's
		if own == nil {
			own = attribute(attributes, unix.IFA_ADDRESS)
		}
		if a, ok := netip.AddrFromSlice(own); ok {
			found[index] = append(found[index], netip.PrefixFrom(a, bits))
		}
	}
	return found, err
}

// guestBridges returns the indexes of the bridges whose only ports are veth and tap devices.
// It asks netlink, because /sys may show another network namespace.
func guestBridges() map[int]bool {
	dump, _ := syscall.NetlinkRIB(unix.RTM_GETLINK, unix.AF_UNSPEC)
	messages, _ := syscall.ParseNetlinkMessage(dump)
	bridges, uplinked := map[int]bool{}, map[int]bool{}
	for _, m := range messages {
		if m.Header.Type != unix.RTM_NEWLINK || len(m.Data) < unix.SizeofIfInfomsg {
			continue
		}
		index, attributes := int(binary.NativeEndian.Uint32(m.Data[4:])), m.Data[unix.SizeofIfInfomsg:]
		kind := strings.TrimRight(string(attribute(attribute(attributes, unix.IFLA_LINKINFO), unix.IFLA_INFO_KIND)), "\x00")
		bridges[index] = kind == "bridge"
		if master := attribute(attributes, unix.IFLA_MASTER); len(master) == 4 && kind != "veth" && kind != "tun" {
			uplinked[int(binary.NativeEndian.Uint32(master))] = true
		}
	}
	for index := range uplinked {
		delete(bridges, index)
	}
	return bridges
}

// attribute returns the value of one netlink attribute in a list, or nil.
func attribute(list []byte, want uint16) []byte {
	for len(list) >= unix.SizeofRtAttr {
		size := int(binary.NativeEndian.Uint16(list))
		if size < unix.SizeofRtAttr || size > len(list) {
			break
		}
		if binary.NativeEndian.Uint16(list[2:])&^unix.NLA_F_NESTED == want {
			return list[unix.SizeofRtAttr:size]
		}
		padded := (size + unix.RTA_ALIGNTO - 1) &^ (unix.RTA_ALIGNTO - 1)
		list = list[min(padded, len(list)):]
	}
	return nil
}
