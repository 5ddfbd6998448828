package hclconf

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
)

// ParseJSON reads one JSON object into the same tree as Parse.
func (o Options) ParseJSON(name string, src []byte) (*Node, error) {
	return parseJSON(name, src, &collector{warn: o.Warn})
}

func parseJSON(name string, src []byte, errs *collector) (*Node, error) {
	src, ok := checkText(name, src, errs)
	if !ok {
		return nil, errs.err()
	}
	p := &jsonParser{lines: newLines(name, src), src: src, errs: errs}
	p.dec = json.NewDecoder(bytes.NewReader(src))
	p.dec.UseNumber()
	root, err := p.value(0)
	if err == nil && root.Kind != Object {
		p.errs.add(root.Range, "expected an object at the top, got a %s", root.Kind)
	}
	if err == nil {
		at := p.start()
		if _, more := p.dec.Token(); !errors.Is(more, io.EOF) {
			p.errs.add(p.lines.from(at, at.Byte+1), "unexpected text after the end of the object")
		}
	}
	if err != nil {
		p.syntax(err)
	}
	if err := errs.err(); err != nil {
		return nil, err
	}
	return root, nil
}

type jsonParser struct {
	src    []byte
	dec    *json.Decoder
	lines  *lines
	errs   *collector
	secret bool // set inside a field whose key can hold a secret
}

var errDepth = errors.New("the JSON is nested too deeply")

// syntax reports a syntax error, which ends the parse.
func (p *jsonParser) syntax(err error) {
	at := min(int(p.dec.InputOffset()), len(p.src))
	if errors.Is(err, errDepth) {
		p.errs.add(p.lines.span(at-1, at), "objects and lists are nested more than %d levels deep", maxDepth)
		return
	}
	// The token decoder does not report the exact position; decoding the whole text
	// does.
	var whole json.RawMessage
	if syn, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(p.src, &whole)); ok {
		err = syn
		at = max(0, min(int(syn.Offset)-1, len(p.src)))
		for at > 0 && at < len(p.src) && !utf8.RuneStart(p.src[at]) { // the offset is that of the character's end
			at--
		}
		if strings.HasPrefix(syn.Error(), "unexpected end") {
			at = len(p.src)
		}
	}
	if what := foreignCharacter(p.src[at:]); what != "" {
		p.errs.add(p.lines.span(at, at), "invalid character: %s", what)
		return
	}
	p.errs.add(p.lines.span(at, at), "%s%s", strings.TrimPrefix(err.Error(), "json: "), jsonHint(p.src, at))
}

// jsonHint returns advice if the syntax error at the given offset looks like HCL used in JSON.
func jsonHint(src []byte, at int) string {
	if at >= len(src) {
		return ""
	}
	before := bytes.TrimRight(src[:at], " \t\r\n")
	switch c := src[at]; {
	case c == '/' || c == '#' || (c == '*' && bytes.HasSuffix(before, []byte("/"))):
		return "; JSON has no comments: remove it, or write HCL in a file whose name ends in .hcl"
	case (c == '}' || c == ']') && bytes.HasSuffix(before, []byte(",")):
		return "; remove the comma before it"
	case c == '=':
		return "; JSON writes \"key\": value; HCL belongs in a file whose name ends in .hcl"
	case c == '"' && len(before) > 0 && bytes.IndexByte([]byte("{[,:"), before[len(before)-1]) < 0:
		return "; a comma is missing before it"
	}
	return ""
}

// start returns the position of the next token. The decoder's own offset points to the end of
// the previous token.
func (p *jsonParser) start() hcl.Pos {
	at := int(p.dec.InputOffset())
	for at < len(p.src) && strings.IndexByte(" \t\r\n,:", p.src[at]) >= 0 {
		at++
	}
	return p.lines.at(at)
}

func (p *jsonParser) value(depth int) (*Node, error) {
	start := p.start()
	tok, err := p.dec.Token()
	if err != nil {
		return nil, err
	}
	n := &Node{}
	switch v := tok.(type) {
	case nil:
		n.Kind = Null
	case bool:
		n.Kind, n.Bool = Bool, v
	case string:
		n.Kind, n.Text = String, v
	case json.Number:
		n.Kind, n.Text = Number, v.String()
	case json.Delim:
		if depth >= maxDepth {
			return nil, errDepth
		}
		if v == '{' {
			n, err = p.object(depth)
		} else {
			n.Kind = List
			err = p.list(n, depth)
		}
		if err != nil {
			return nil, err
		}
	}
	n.Range = p.lines.from(start, int(p.dec.InputOffset()))
	return n, nil
}

func (p *jsonParser) object(depth int) (*Node, error) {
	o := newObject(hcl.Range{}, p.errs)
	o.secret = p.secret
	defer func() { p.secret = o.secret }()
	for p.dec.More() {
		start := p.start()
		tok, err := p.dec.Token()
		if err != nil {
			return nil, err
		}
		key, _ := tok.(string) // the decoder only yields string keys
		f := Field{Key: key, KeyRange: p.lines.from(start, int(p.dec.InputOffset()))}
		p.secret = o.secret || (p.errs.warn != nil && holdsSecret(key)) // only warnings quote values
		if f.Value, err = p.value(depth + 1); err != nil {
			return nil, err
		}
		o.warnJoined(f)
		o.add(f)
	}
	_, err := p.dec.Token()
	return o.node, err
}

func (p *jsonParser) list(n *Node, depth int) error {
	for p.dec.More() {
		item, err := p.value(depth + 1)
		if err != nil {
			return err
		}
		n.Items = append(n.Items, item)
	}
	_, err := p.dec.Token()
	return err
}

// lines converts byte offsets to line and column positions. It scans the input only once if the
// offsets are ascending.
type lines struct {
	name string
	src  []byte
	last hcl.Pos
}

func newLines(name string, src []byte) *lines {
	return &lines{name: name, src: src, last: hcl.InitialPos}
}

func (l *lines) at(offset int) hcl.Pos {
	offset = min(offset, len(l.src))
	if offset < l.last.Byte {
		l.last = hcl.InitialPos
	}
	part := l.src[l.last.Byte:offset]
	if n := bytes.Count(part, []byte("\n")); n > 0 {
		l.last.Line += n
		l.last.Column = 1
		part = part[bytes.LastIndexByte(part, '\n')+1:]
	}
	l.last.Column += utf8.RuneCount(part)
	l.last.Byte = offset
	return l.last
}

func (l *lines) from(start hcl.Pos, to int) hcl.Range {
	return hcl.Range{Filename: l.name, Start: start, End: l.at(to)}
}

func (l *lines) span(from, to int) hcl.Range { return l.from(l.at(from), to) }
