package fields

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"consul.internal/internal/warning"
)

// maxUnknown limits how many different unknown fields of a body are compared with the known names. A strict place refuses further ones.
const maxUnknown = 256

// ErrNotJSON means that a body has no valid JSON document.
var ErrNotJSON = errors.New("the body is not JSON")

// Result is a body that may be used.
type Result struct {
	// Renamed replaces the body if that has names in snake case which encoding/json would drop. Otherwise it is nil.
	Renamed  []byte
	Warnings warning.List
}

// Check applies the rules of p to the first JSON document in body, whose depth the caller has limited. The error says why the
// request must be refused. A value of the wrong type is left to the decoder.
func (p *Place) Check(body []byte) (Result, error) {
	if !json.Valid(body) && json.NewDecoder(bytes.NewReader(body)).Decode(new(anyValue)) != nil {
		return Result{}, ErrNotJSON
	}
	c := checker{scanner: scanner{text: body}, top: p}
	if err := c.value(p); err != nil {
		return Result{}, err
	}
	if c.Renamed != nil {
		c.Renamed = append(c.Renamed, body[c.copied:]...)
	}
	return c.Result, nil
}

type checker struct {
	scanner
	Result
	top    *Place
	copied int // how much of the text Renamed has
	seen   map[unknown]bool
}

// unknown is a field that its place does not know.
type unknown struct {
	at    *Place
	key   string
	isSet bool
}

// value checks an object, or the objects in a list. The decoders of registrations take one for the other.
func (c *checker) value(p *Place) (err error) {
	switch c.peek() {
	case '[':
		for c.at++; err == nil && c.more(); {
			err = c.value(p)
		}
	case '{':
		for c.at++; err == nil && c.more(); {
			err = c.member(p)
		}
	default:
		c.skip()
	}
	return err
}

func (c *checker) member(p *Place) (err error) {
	quoted := c.skip()
	key := c.of(quoted).text()
	f, ahead := p.find(key), c.scanner
	v := c.of(ahead.skip())
	if f != nil && p.snake && c.top.Rule != Decoded && key != f.name && !v.unset() {
		c.Renamed = fmt.Appendf(c.Renamed, "%s%q", c.text[c.copied:quoted.from], f.name)
		c.copied = quoted.to
	}
	switch {
	case f == nil:
		err = c.unknown(p, key, v)
	case f.inner == nil:
		err = c.known(p, f, v)
	case !f.keyed:
		err = c.value(f.inner)
	case c.peek() == '{':
		for c.at++; err == nil && c.more(); {
			c.skip()
			err = c.value(f.inner)
		}
	}
	c.scanner = ahead
	return err
}

func (c *checker) known(p *Place, f *field, v value) error {
	switch {
	case f.typ == reflect.TypeFor[Default]() && !v.unset() && !IsDefault(v.text()):
		return fmt.Errorf("%s is %.*q, but there are no namespaces, partitions or cluster peers: leave the field out to act on the local object",
			join(p.Path, f.name), maxName, v.text())
	case f.typ == reflect.TypeFor[Unused]() && !v.unset():
		c.Warnings.Addf("the field %s has no effect in this request", join(p.Path, f.name))
	}
	return nil
}

func (c *checker) unknown(p *Place, key string, v value) error {
	if p.Rule == Decoded {
		return nil
	}
	u := unknown{p, key, !v.null() && !v.empty() && (p.Rule == RefuseZero || !v.zero())}
	if c.seen[u] {
		return nil
	}
	if c.seen == nil {
		c.seen = map[unknown]bool{}
	}
	matters := true
	if len(c.seen) < maxUnknown {
		c.seen[u] = true
		matters = u.isSet || p.Rule == RefuseAll || p.close(key) != ""
	}
	switch {
	case matters && c.refuses(u):
		return fmt.Errorf("json: %s", c.describe(u))
	case matters && !c.Warnings.Full():
		c.Warnings.Addf("ignored the %s", c.describe(u))
	}
	return nil
}

func (c *checker) refuses(u unknown) bool {
	if u.at.Rule == RefuseNear && (len(c.seen) == maxUnknown || u.at.meant(u.key) != "" || c.top.elsewhere(u.key) != "") {
		return true
	}
	return u.at.Rule >= Refuse || (u.isSet && MeansDryRun(u.key))
}

func (c *checker) describe(u unknown) string {
	where := ""
	if u.at.Path != "" {
		where = " in " + u.at.Path
	}
	return fmt.Sprintf("unknown field %.*q%s; %s", maxName, u.key, where, u.at.hint(c.top, u.key))
}
