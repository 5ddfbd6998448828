package hclconf

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"

	"consul.internal/internal/untrusted"
)

// Text converts the content of a hand-written file to UTF-8. It strips a byte order mark and decodes UTF-16, which PowerShell
// writes. It also converts CR-only line endings to LF, because a comment on the first line would otherwise swallow the whole file.
// For any other encoding, it returns an error with the position of the first invalid byte.
func Text(name string, src []byte) ([]byte, error) {
	errs := &collector{}
	src, _ = decodeText(name, src, errs)
	return src, errs.err()
}

// Read reads up to MaxInput bytes from r and converts them to UTF-8, as Text does.
func Read(name string, r io.Reader) ([]byte, error) {
	src, err := io.ReadAll(io.LimitReader(r, MaxInput+1))
	if err != nil {
		return nil, err
	}
	errs := &collector{}
	src, _ = checkText(name, src, errs)
	return src, errs.err()
}

// ReadFile reads the file at path and converts it to UTF-8, as Text does. Use it for every hand-written file.
func ReadFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // opened read-only
	return Read(path, f)
}

// ReadToken returns the token in the file at path. Its errors never quote the content.
func ReadToken(path string) (string, error) {
	text, err := ReadFile(path)
	if err != nil {
		return "", err
	}
	token := strings.TrimSpace(string(text))
	switch {
	case token == "":
		return "", fmt.Errorf("%s is empty: write the token's secret into it", path)
	case strings.ContainsFunc(token, unicode.IsControl):
		return "", fmt.Errorf("%s must hold the token's secret and nothing else, on one line and in UTF-8", path)
	}
	return token, nil
}

// ReadPEM is like ReadFile for certificates and keys. It accepts any bytes, because PEM ignores the
// text around its blocks.
func ReadPEM(path string) ([]byte, error) {
	src, err := os.ReadFile(path)
	return ToUTF8(src), err
}

// maxPEM is far above the bundle of all public certificate authorities.
const maxPEM = 16 << 20

// ReadAgentPEM is ReadPEM for a file that the agent's configuration names. Root's commands read it too, and the agent's user may own it.
func ReadAgentPEM(path string) ([]byte, error) {
	src, err := untrusted.ReadTarget(path, maxPEM)
	return ToUTF8(src), err
}

// Byproduct describes a file that another program puts beside a hand-written one, and that has the same extension. It returns ""
// for any other file. macOS adds "._a.hcl" to archives and to non-Apple file systems, and Emacs keeps the dangling link ".#a.hcl"
// while "a.hcl" has unsaved changes.
func Byproduct(path string) string {
	switch name := filepath.Base(path); {
	case strings.HasPrefix(name, "._"):
		return "metadata of macOS; delete it"
	case strings.HasPrefix(name, ".#"):
		return "a lock of Emacs; save the file in the editor, or delete the lock"
	}
	return ""
}

// CheckJSON returns an error with the position if text is not one JSON value.
func CheckJSON(name string, text []byte) error {
	if json.Valid(text) {
		return nil
	}
	p := &jsonParser{lines: newLines(name, text), src: text, errs: &collector{}, dec: json.NewDecoder(bytes.NewReader(text))}
	p.syntax(io.ErrUnexpectedEOF)
	return p.errs.err()
}

// checkText is like decodeText, but rejects input larger than MaxInput.
func checkText(name string, src []byte, errs *collector) ([]byte, bool) {
	if len(src) > MaxInput {
		errs.add(hcl.Range{Filename: name}, "the file is larger than %d MiB", MaxInput>>20)
		return nil, false
	}
	return decodeText(name, src, errs)
}

// decodeText implements Text.
func decodeText(name string, src []byte, errs *collector) ([]byte, bool) {
	src = ToUTF8(src)
	if utf8.Valid(src) {
		return src, true
	}
	at := 0
	for {
		r, size := utf8.DecodeRune(src[at:])
		if r == utf8.RuneError && size <= 1 {
			break
		}
		at += size
	}
	errs.add(newLines(name, src).span(at, at+1), "the file is not UTF-8 text from here on; save it as UTF-8")
	return nil, false
}

// ToUTF8 decodes UTF-16 text that starts with a byte order mark, and strips a UTF-8 byte order mark. It also converts CR-only line
// endings to LF.
func ToUTF8(src []byte) []byte {
	switch {
	case bytes.HasPrefix(src, []byte("\xff\xfe")):
		src = fromUTF16(src[2:], binary.LittleEndian)
	case bytes.HasPrefix(src, []byte("\xfe\xff")):
		src = fromUTF16(src[2:], binary.BigEndian)
	}
	src = bytes.TrimPrefix(src, []byte("\xef\xbb\xbf"))
	if bytes.IndexByte(src, '\r') >= 0 && bytes.IndexByte(src, '\n') < 0 {
		src = bytes.ReplaceAll(src, []byte("\r"), []byte("\n"))
	}
	return src
}

func fromUTF16(src []byte, order binary.ByteOrder) []byte {
	units := make([]uint16, len(src)/2)
	for i := range units {
		units[i] = order.Uint16(src[2*i:])
	}
	return []byte(string(utf16.Decode(units)))
}

// foreignCharacter describes the first character of src for an error message, if that character is NUL or not ASCII. Otherwise it
// returns "". encoding/json would report only the character's first byte.
func foreignCharacter(src []byte) string {
	r, size := utf8.DecodeRune(src)
	switch {
	case size == 0 || (0 < r && r < utf8.RuneSelf):
		return ""
	case r == 0:
		return "a NUL character (U+0000); save the file as UTF-8"
	case unicode.Is(unicode.Quotation_Mark, r):
		return fmt.Sprintf(`a curly quote %c (%U); write a straight one, "`, r, r)
	case r == '\u00a0' || r == '\u202f':
		return fmt.Sprintf("a no-break space (%U); write a plain space", r)
	case !unicode.IsPrint(r):
		return fmt.Sprintf("an invisible character (%U); remove it", r)
	}
	return fmt.Sprintf("%c (%U); remove it, or put it inside quotes", r, r)
}
