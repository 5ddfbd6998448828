package recurse

import (
	"os"
	"testing"
)

func TestAuthoritiesAsWindowsSavesThem(t *testing.T) {
	eachProtocol(t, mirror, func(t *testing.T, s *secure, _ string) {
		text, err := os.ReadFile(s.caFile)
		if err != nil {
			t.Fatal(err)
		}
		utf16 := []byte("\xff\xfe")
		for _, b := range text {
			utf16 = append(utf16, b, 0)
		}
		for name, saved := range map[string][]byte{"a byte order mark": append([]byte("\ufeff"), text...), "UTF-16": utf16} {
			if err := os.WriteFile(s.caFile, saved, 0o600); err != nil {
				t.Fatal(err)
			}
			if _, err := loadTrust(s.caFile, nil); err != nil {
				t.Errorf("with %s: %v", name, err)
			}
		}
	})
}
