package fields

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
)

// scanner reads a JSON text that is known to be valid. Unlike json.Decoder, it tells where a key is, and skips a value without
// allocating.
type scanner struct {
	text []byte
	at   int
}

// span is a part of the text.
type span struct{ from, to int }

// peek moves to the next key, value or closing bracket, and returns its first byte.
func (s *scanner) peek() byte {
	for strings.IndexByte(" \t\r\n,:", s.text[s.at]) >= 0 {
		s.at++
	}
	return s.text[s.at]
}

// more reports whether the present object or list has another item. If it has none, more leaves it.
func (s *scanner) more() bool {
	if c := s.peek(); c != '}' && c != ']' {
		return true
	}
	s.at++
	return false
}

// skip moves past the next key or value, and returns where it was.
func (s *scanner) skip() span {
	first := s.peek()
	from := s.at
	s.at++
	switch first {
	case '"':
		for ; s.text[s.at] != '"'; s.at++ {
			if s.text[s.at] == '\\' {
				s.at++
			}
		}
		s.at++
	case '{', '[':
		for s.more() {
			s.skip()
		}
	default:
		for s.at < len(s.text) && strings.IndexByte(" \t\r\n,]}", s.text[s.at]) < 0 {
			s.at++
		}
	}
	return span{from, s.at}
}

func (s *scanner) of(part span) value { return s.text[part.from:part.to] }

// value is one valid JSON value.
type value []byte

// text returns the content of a string, and any other value as it is written.
func (v value) text() string {
	if v[0] != '"' {
		return string(v)
	}
	text := string(v[1 : len(v)-1])
	if strings.Contains(text, `\`) {
		var unquoted string
		_ = json.Unmarshal(v, &unquoted) // the value is valid
		return unquoted
	}
	return text
}

func (v value) null() bool { return string(v) == "null" }

// empty reports whether v is "", [] or {}.
func (v value) empty() bool {
	return string(v) == `""` || ((v[0] == '[' || v[0] == '{') && len(bytes.TrimSpace(v[1:])) == 1)
}

// zero reports whether v is 0 or false.
func (v value) zero() bool {
	if v[0] != '0' && v[0] != '-' {
		return string(v) == "false"
	}
	n, err := strconv.ParseFloat(string(v), 64)
	return err == nil && n == 0
}

func (v value) unset() bool { return v.null() || v.empty() || v.zero() }
