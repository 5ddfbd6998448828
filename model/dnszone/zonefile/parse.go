package zonefile

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
)

// Limits on $INCLUDE. They stop the recursion if a file includes itself.
const maxDepth, maxIncludes = 16, 10_000

// onlyIn limits a record to one datacenter, as in ";consul: only-in=dc2 www A 10.0.0.1".
const onlyIn = "only-in="

type parser struct {
	*File
	include  func(path string) (string, error)
	includes int
	text     int     // how many bytes were read and generated
	ttl      *uint32 // used for records that give no TTL
	fixed    bool    // ttl is a fixed default, as from $TTL, rather than the previous record's TTL
	targets  []relativeTarget
}

// scope is the parser state that an included file inherits. The included file's changes to it do not affect the including file.
type scope struct {
	origin, owner string
	depth         int
}

// positionError is an error that already names its file and line.
type positionError struct{ error }

// count notes that more text was read or generated.
func (p *parser) count(bytes int) error {
	if p.text += bytes; p.text > MaxText {
		return fmt.Errorf("the limit on a zone file is %d MiB, with all that $INCLUDE and $GENERATE add to it", MaxText>>20)
	}
	return nil
}

func (p *parser) read(name, text string, in scope) error {
	if err := p.count(len(text)); err != nil {
		return err
	}
	for s := (scanner{rest: text}); ; {
		st, err := s.next()
		at := Place{name, st.line}
		switch {
		case err != nil:
		case len(st.words) == 0:
			return nil
		case strings.HasPrefix(st.words[0], "$"):
			err = p.directive(at, st.words, &in)
		default:
			err = p.record(at, st, &in)
		}
		if _, ok := errors.AsType[positionError](err); ok {
			return err
		}
		if err != nil {
			return positionError{fmt.Errorf("%s: %w", at, err)}
		}
	}
}

func (p *parser) directive(at Place, words []string, in *scope) (err error) {
	switch name, args := strings.ToUpper(words[0]), words[1:]; {
	case name == "$ORIGIN" && len(args) == 1:
		in.origin, err = absolute(args[0], in.origin)
	case name == "$TTL" && len(args) == 1:
		p.ttl, p.fixed = new(uint32), true
		*p.ttl, err = ParseTTL(args[0])
	case name == "$INCLUDE" && (len(args) == 1 || len(args) == 2):
		err = p.readIncluded(at, args, *in)
	case name == "$GENERATE" && len(args) >= 4:
		err = p.generate(at, args, *in)
	default:
		err = fmt.Errorf("%.60q is not one of $ORIGIN NAME, $TTL TIME, $INCLUDE FILE [ORIGIN] and $GENERATE RANGE NAME TYPE DATA",
			strings.Join(words, " "))
	}
	return err
}

// readIncluded reads an included file. A relative path is resolved against the directory of the including file.
func (p *parser) readIncluded(at Place, args []string, in scope) (err error) {
	if len(args) == 2 {
		if in.origin, err = absolute(args[1], in.origin); err != nil {
			return err
		}
	}
	in.depth++
	if p.includes++; in.depth > maxDepth || p.includes > maxIncludes {
		return fmt.Errorf("$INCLUDE may be nested at most %d deep, and used at most %d times: check whether a file includes itself", maxDepth, maxIncludes)
	}
	path := strings.Trim(args[0], `"`)
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(at.File), path)
	}
	text, err := p.include(path)
	if err != nil {
		return fmt.Errorf("$INCLUDE: %w", err)
	}
	return p.read(path, text, in)
}

// absolute returns the canonical form of a name that may be relative.
func absolute(name, origin string) (string, error) {
	switch {
	case name == "@":
		return origin, nil
	case strings.Contains(name, `"`) && !strings.Contains(name, `\"`):
		return "", fmt.Errorf("%.100s is not a DNS name: remove the quotes", name)
	case !dns.IsFqdn(name):
		name += "." + strings.TrimPrefix(origin, ".")
	}
	return dnszone.ParseName(name)
}

func (p *parser) record(at Place, st statement, in *scope) (err error) {
	e, words := &Entry{Place: at}, st.words
	if dc, ok := strings.CutPrefix(words[0], onlyIn); ok && st.marked && len(words) > 1 {
		e.Datacenter, words = catalog.Fold(dc), words[1:]
	}
	if t, why := foreign(words, st.indented); t != "" {
		if !st.indented && t != "TSIG" {
			in.owner, err = absolute(words[0], in.origin)
		}
		p.warn(at, "the %s record is skipped, because "+why, t)
		return err
	}
	if e.Name = in.owner; !st.indented {
		if e.Name, err = absolute(words[0], in.origin); err != nil {
			return err
		}
		words = words[1:]
	}
	if !st.marked {
		in.owner = e.Name
	}
	if e.Name == "" {
		return errors.New("the first record has no name: remove the space at the beginning of the line, or write @ for the zone's name")
	}
	ttl, words, err := p.header(e, words, st.indented)
	switch {
	case err != nil:
		return err
	case e.Type.IsSignature():
		p.Signed = true
		p.warn(at, "the %s record is skipped, because zones are not signed here; let a secondary sign the zone", e.Type)
		return nil
	case !dnszone.Within(e.Name, p.Zone):
		return dnszone.Refuse(&e.Set, "the name is outside the DNS zone %s", dnszone.Display(p.Zone))
	}
	if relative := strings.TrimSuffix(e.Name, p.Zone); relative == p.Zone && e.Type == dnszone.SOA {
		return fmt.Errorf("the name of the SOA record lacks its final dot: write %q or @", p.Zone)
	} else if !st.indented && !dns.IsFqdn(st.words[0]) && dnszone.Within(relative, p.Zone) {
		p.warn(at, "the name ends in the zone's name twice, as %s: check whether it lacks the final dot", dnszone.Display(e.Name))
	}
	d, err := e.Type.ParseDataIn(strings.Join(words, " "), in.origin)
	if err != nil {
		return dnszone.Refuse(&e.Set, "%v", err)
	}
	e.Data = []dnszone.Data{d}
	p.noteSlips(e, words, in.origin)
	switch soa, isSOA := soaOf(&e.Set); {
	case ttl != nil && !p.fixed && !st.marked:
		p.ttl = ttl
	case ttl == nil && p.ttl == nil && isSOA: // as BIND does for files from before RFC 2308
		p.ttl, p.fixed = &soa.Minttl, true
	}
	if ttl == nil {
		ttl = p.ttl
	}
	if e.KeepTTL = ttl == nil; ttl != nil {
		e.TTL = *ttl
	}
	return p.add(e)
}

// foreign recognizes the WINS and TSIG records that other programs write into zone files, and that are not zone data. It returns
// the record's type and the reason for skipping it, or "" for any other record.
func foreign(words []string, indented bool) (t, why string) {
	if !indented {
		words = words[1:]
	}
	for _, word := range words {
		switch t = strings.ToUpper(word); {
		case t == "WINS", t == "WINSR", t == "WINS-R":
			return t, "only a Windows server asks WINS; add records for the names that it has found there"
		case t == "TSIG":
			return t, "it has only signed the transfer"
		case t != "IN" && t != "ANY" && !strings.HasPrefix(t, "[AGE:") && (t[0] < '0' || t[0] > '9'):
			return "", ""
		}
	}
	return "", ""
}

// header reads the TTL, the class and the type. The first two are optional, and may come in any order.
func (p *parser) header(e *Entry, words []string, indented bool) (ttl *uint32, data []string, err error) {
	for i, word := range words {
		switch upper := strings.ToUpper(word); {
		case upper == "IN", upper == "CLASS1":
		case slices.Contains([]string{"CH", "CHAOS", "HS", "CS"}, upper):
			return nil, nil, fmt.Errorf("the class %s is not served: only IN is", upper)
		case strings.HasPrefix(upper, "[AGE:"): // Windows marks dynamic records like this
		case ttl == nil && '0' <= word[0] && word[0] <= '9':
			ttl = new(uint32)
			if *ttl, err = ParseTTL(word); err != nil {
				return nil, nil, err
			}
		default:
			if e.Type, err = dnszone.ParseType(word); err != nil && indented && i == 0 {
				err = fmt.Errorf("%w; if it is a name, remove the space before it", err)
			}
			return ttl, words[i+1:], err
		}
	}
	return nil, nil, fmt.Errorf("the record of %s lacks its type and data", dnszone.Display(e.Name))
}

func soaOf(s *dnszone.Set) (*dns.SOA, bool) {
	if s.Type != dnszone.SOA {
		return nil, false
	}
	soa, ok := s.RRs(s.Name)[0].(*dns.SOA)
	return soa, ok
}

// ParseTTL returns the seconds of a time such as "300", "5m" or "1d12h".
func ParseTTL(text string) (uint32, error) {
	var sum uint64
	for rest := strings.ToLower(text); ; {
		after := strings.TrimLeft(rest, "0123456789")
		n, err := strconv.ParseUint(rest[:len(rest)-len(after)], 10, 32)
		unit := uint64(1)
		if after != "" {
			unit, after = map[byte]uint64{'s': 1, 'm': 60, 'h': 3600, 'd': 86400, 'w': 604800}[after[0]], after[1:]
		}
		if sum += n * unit; err != nil || unit == 0 || sum > dnszone.MaxTTL {
			return 0, fmt.Errorf("%.40q is not a TTL: give up to %d seconds, or a time such as 5m, 1h30m or 2d", text, dnszone.MaxTTL)
		}
		if rest = after; rest == "" {
			return uint32(sum), nil
		}
	}
}
