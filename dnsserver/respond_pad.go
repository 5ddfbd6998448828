package dnsserver

import "github.com/miekg/dns"

const (
	// padBlock is the block size for padded replies (RFC 8467, section 4.1).
	padBlock = 468
	// optionLen is the size of an EDNS option header: the code and length fields.
	optionLen = 4
)

// packPadded packs a reply. It pads the reply if the connection is encrypted and the query was
// padded (RFC 7830, section 4).
func (req *request) packPadded(r *dns.Msg) ([]byte, error) {
	resp, err := r.PackBuffer(req.out)
	own := r.IsEdns0()
	wantsPadding := req.from.encrypted && req.hasOption(isPadding)
	if err != nil || own == nil || !wantsPadding {
		return resp, err
	}
	blocks := (len(resp) + optionLen + padBlock - 1) / padBlock
	fill := blocks*padBlock - len(resp) - optionLen
	if blocks*padBlock > dns.MaxMsgSize {
		return resp, nil
	}
	own.Option = append(own.Option, &dns.EDNS0_PADDING{Padding: make([]byte, fill)})
	return r.PackBuffer(req.out)
}

func isPadding(o dns.EDNS0) bool { return o.Option() == dns.EDNS0PADDING }
