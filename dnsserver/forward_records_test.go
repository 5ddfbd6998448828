package dnsserver

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/miekg/dns"
)

// oddRecord is a valid record, with its data in hexadecimal. Text in single quotes stands for its bytes.
type oddRecord struct {
	what   string
	rrtype uint16
	data   string
}

func (r oddRecord) bytes(t *testing.T) (data []byte) {
	for i, part := range strings.Split(r.data, "'") {
		b, err := hex.DecodeString(strings.ReplaceAll(part, " ", ""))
		if i%2 == 1 {
			b, err = []byte(part), nil
		}
		if err != nil {
			t.Fatalf("%s: decoding the record failed: %v", r.what, err)
		}
		data = append(data, b...)
	}
	return data
}

func oddRecords() []oddRecord {
	const name, mapped = "03'A.b' 02'\\ ' 00", "00000000000000000000ffffc0000201"
	const signature = "0001 0d 02 0000012c ffffffff 00000000 1234" + name + "00ff"
	all := []oddRecord{
		{"zero", dns.TypeA, "00000000"},
		{"IPv4-mapped", dns.TypeAAAA, mapped},
		{"null MX", dns.TypeMX, "0000 00"},
		{"no service", dns.TypeSRV, "0000 0000 0000 00"},
		{"odd names", dns.TypeSOA, name + "00" + strings.Repeat("ff", 20)},
		{"empty strings", dns.TypeTXT, "00 00 01'a' 00"},
		{"binary", dns.TypeTXT, `06 00ff'\"\1'`},
		{"long", dns.TypeTXT, "ff" + strings.Repeat("00", 255)},
		{"binary", dns.TypeSPF, `03 00ff'\'`},
		{"empty", dns.TypeNULL, ""},
		{"binary", dns.TypeNULL, `00ff'\'`},
		{"empty strings", dns.TypeHINFO, "00 00"},
		{"odd strings", dns.TypeHINFO, `03'a\ ' 02'"'ff`},
		{"bitmap", 11, "c0000201 06 000040"},
		{"digits", dns.TypeX25, "04'1234'"},
		{"no subaddress", dns.TypeISDN, "03'150'"},
		{"subaddress", dns.TypeISDN, "03'150' 01'4'"},
		{"strings", dns.TypeGPOS, "02'-1' 01'2' 01'3'"},
		{"no key", dns.TypeKEY, "c000 03 00"},
		{"bitmap", dns.TypeNXT, name + "40010002"},
		{"other version", dns.TypeLOC, "01 0203"},
		{"extremes", dns.TypeLOC, "00 99 99 99 934fd900 a69fb200 ffffffff"},
		{"backslashes", dns.TypeNAPTR, `0001 0002 01'u' 00 09'!(.*)!\1!' 00`},
		{"odd type", dns.TypeCERT, "ffff 0000 ff 00"},
		{"empty", dns.TypeAPL, ""},
		{"other family", dns.TypeAPL, "0003 08 01 0a"},
		{"host bits", dns.TypeAPL, "0001 08 04 0a010203"},
		{"everything", dns.TypeAPL, "0001 00 00 0002 00 80"},
		{"IPv4-mapped", dns.TypeAPL, "0002 80 10" + mapped},
		{"delete", dns.TypeCDS, "0000 00 00 00"},
		{"delete", dns.TypeCDNSKEY, "0000 03 00 00"},
		{"other digest", dns.TypeDS, "0001 fd fd 00"},
		{"no fingerprint", dns.TypeSSHFP, "01 00"},
		{"no gateway", dns.TypeIPSECKEY, "0a 00 00"},
		{"IPv4 gateway", dns.TypeIPSECKEY, "0a 01 02 c0000201 0102"},
		{"IPv4-mapped gateway", dns.TypeIPSECKEY, "0a 02 02" + mapped + "0102"},
		{"named gateway", dns.TypeIPSECKEY, "0a 03 02" + name + "0102"},
		{"discovery, IPv4", dns.TypeAMTRELAY, "0a 81 c0000201"},
		{"discovery, name", dns.TypeAMTRELAY, "0a 83" + name},
		{"other relay", dns.TypeAMTRELAY, "0a 04 0102"},
		{"odd signer", dns.TypeRRSIG, signature},
		{"odd signer", dns.TypeSIG, signature},
		{"high types", dns.TypeNSEC, name + "00 01 40 ff 20" + strings.Repeat("00", 31) + "01"},
		{"no types", dns.TypeNSEC3, "01 01 0000 00 14" + strings.Repeat("ab", 20)},
		{"short hash", dns.TypeNSEC3, "02 00 0000 01 2d 03 abcdef 00 01 40"},
		{"long salt", dns.TypeNSEC3, "01 00 0000 ff" + strings.Repeat("ab", 255) + "14" + strings.Repeat("ab", 20)},
		{"salt", dns.TypeNSEC3PARAM, "01 00 0000 01 2d"},
		{"servers", dns.TypeHIP, "01 02 0001 aa bb" + name + "00"},
		{"no types", dns.TypeCSYNC, "00000001 0003"},
		{"other hash", dns.TypeZONEMD, "00000001 f0 f0" + strings.Repeat("00", 12)},
		{"alias", dns.TypeHTTPS, "0000 00"},
		{"IPv4-mapped hint", dns.TypeHTTPS, "0001 00 0006 0010" + mapped},
		{"odd protocols", dns.TypeHTTPS, `0001 00 0001 0006 03'a,\' 01ff`},
		{"empty ECH", dns.TypeHTTPS, "0001 00 0005 0000"},
		{"odd path and keys", dns.TypeSVCB, "0001" + name + `0007 0003'/\"' 0008 0000 fffe 0002 00ff`},
		{"empty value", dns.TypeCAA, "80 05'issue'"},
		{"odd value", dns.TypeCAA, `00 03'tbs' 00ff'\1\"'`},
		{"long value", dns.TypeCAA, "00 05'issue'" + strings.Repeat("61", 1100)},
		{"odd target", dns.TypeURI, `0001 0001 'a\\b\'`},
		{"long target", dns.TypeURI, "0001 0001" + strings.Repeat("61", 1100)},
		{"zero", dns.TypeL32, "0001 00000000"},
		{"opaque", dns.TypeUINFO, "00ff00"},
		{"opaque", dns.TypeUID, "01"},
		{"opaque", dns.TypeGID, "0102030405"},
		{"private", 65280, ""},
	}
	for _, rrtype := range []uint16{dns.TypeNS, dns.TypeMD, dns.TypeMF, dns.TypeCNAME, dns.TypeMB, dns.TypeMG, dns.TypeMR, dns.TypePTR,
		dns.TypeNSAPPTR, dns.TypeDNAME} {
		all = append(all, oddRecord{"odd name", rrtype, name})
	}
	for _, rrtype := range []uint16{dns.TypeMX, dns.TypeAFSDB, dns.TypeRT, dns.TypeKX, dns.TypeLP} {
		all = append(all, oddRecord{"odd name", rrtype, "ffff" + name})
	}
	for _, rrtype := range []uint16{dns.TypeMINFO, dns.TypeRP, dns.TypeTALINK} {
		all = append(all, oddRecord{"odd names", rrtype, name + "00"})
	}
	// A forwarder need not know the later types (RFC 3597), so it must not judge their data.
	for rrtype := dns.TypeOPT + 1; rrtype < 300; rrtype++ {
		if meta := rrtype >= 128 && rrtype <= 255; !meta {
			all = append(all, oddRecord{"any data", rrtype, "0102"}, oddRecord{"any data", rrtype, strings.Repeat("0001", 20)})
		}
	}
	return all
}

// rawUpstream returns a server whose recursor answers over UDP. reply gets the first label of the name in lower case, and returns
// the response code and the records of the answer.
func rawUpstream(t *testing.T, reply func(label string) (rcode byte, records [][]byte)) *Server {
	c, err := net.ListenPacket("udp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for buf := make([]byte, 512); ; {
			_, from, err := c.ReadFrom(buf)
			if err != nil {
				return
			}
			rcode, records := reply(strings.ToLower(string(buf[headerLen+1:][:buf[headerLen]])))
			wire := []byte{buf[0], buf[1], 0x81, 0x80 | rcode, 0, 1, 0, byte(len(records)), 0, 0, 0, 0}
			wire = append(wire, buf[headerLen:skipName(buf, headerLen)+4]...)
			for _, r := range records {
				wire = append(wire, r...)
			}
			_, _ = c.WriteTo(wire, from) // a lost reply fails the test
		}
	})
	t.Cleanup(func() { _ = c.Close(); wg.Wait() })
	return recursing(t, &testUpstream{addr: c.LocalAddr().(*net.UDPAddr).AddrPort()}, webSource(1))
}

// rawRecord encodes a record whose owner is at the given offset of the message.
func rawRecord(owner byte, rrtype uint16, data []byte) []byte {
	b := binary.BigEndian.AppendUint16([]byte{0xC0, owner}, rrtype)
	b = binary.BigEndian.AppendUint16(append(b, 0, 1, 0, 0, 1, 0), uint16(len(data)))
	return append(b, data...)
}

// TestRecordsPassUnchanged compares the data of forwarded records byte for byte, also from the cache.
func TestRecordsPassUnchanged(t *testing.T) {
	records := map[string][][]byte{}
	for i, r := range oddRecords() {
		records[fmt.Sprint("r", i)] = [][]byte{rawRecord(headerLen, r.rrtype, r.bytes(t))}
	}
	s := rawUpstream(t, func(label string) (byte, [][]byte) { return 0, records[label] })
	for i, r := range oddRecords() {
		query, _ := new(dns.Msg).SetQuestion(fmt.Sprintf("r%d.example.com.", i), r.rrtype).SetEdns0(1400, false).Pack()
		for _, how := range []string{"from the server", "from the cache"} {
			resp := s.respond(query, make([]byte, udpBuffer), client{addr: netip.MustParseAddr("127.0.0.1")})
			got := "response code " + dns.RcodeToString[int(resp[3]&rcodeMask)]
			if resp[7] == 1 {
				data := skipName(resp, skipName(resp, headerLen)+4) + rrFixed
				got = hex.EncodeToString(resp[data:][:binary.BigEndian.Uint16(resp[data-2:])])
			}
			if want := hex.EncodeToString(r.bytes(t)); got != want {
				t.Errorf("%s (%s) %s: got %.60s, want %.60s", dns.Type(r.rrtype), r.what, how, got, want)
				break
			}
		}
	}
}

// TestCompressedNamesAreExpanded tests the types whose names some servers compress, although they must not (RFC 3597, section 4).
func TestCompressedNamesAreExpanded(t *testing.T) {
	const pointer = "03'sip' c00e" // into the question a.0.1.
	for _, r := range []oddRecord{
		{"sip.0.1.", dns.TypeNAPTR, "0001 0002 01's' 00 00" + pointer},
		{"sip.0.1.", dns.TypeRP, pointer + pointer},
		{"sip.0.1.", dns.TypeHTTPS, "0001" + pointer},
	} {
		record := rawRecord(headerLen, r.rrtype, r.bytes(t))
		s := rawUpstream(t, func(string) (byte, [][]byte) { return 0, [][]byte{record} })
		reply, wire := askAs(t, s, new(dns.Msg).SetQuestion("a.0.1.", r.rrtype), "127.0.0.1", false)
		if len(reply.Answer) != 1 || !strings.Contains(string(wire), "\x03sip\x010\x011\x00") {
			t.Errorf("%s: got %v, want the uncompressed name %s", dns.Type(r.rrtype), reply, r.what)
		}
	}
}

// TestNameTooLongAfterDNAME tests that YXDOMAIN reaches the client with its DNAME record (RFC 6672, section 2.2).
func TestNameTooLongAfterDNAME(t *testing.T) {
	label := strings.Repeat("a", 63)
	dname := rawRecord(headerLen+64, dns.TypeDNAME, []byte(strings.Repeat("\x3f"+label, 3)+"\x00"))
	s := rawUpstream(t, func(string) (byte, [][]byte) { return dns.RcodeYXDomain, [][]byte{dname} })
	r, _ := askAs(t, s, new(dns.Msg).SetQuestion(label+".example.com.", dns.TypeA), "127.0.0.1", false)
	if r.Rcode != dns.RcodeYXDomain || len(r.Answer) != 1 {
		t.Errorf("got %v, want YXDOMAIN with the DNAME record", r)
	}
}
