package intention

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFileWithUnknownLimit(t *testing.T) {
	for more, want := range map[string]string{`"Permission":[{}]`: `"Permissions"`, `"Peer":"east"`: `"SourcePeer"`, `"Comment":null`: ""} {
		file := filepath.Join(t.TempDir(), "a.json")
		if err := os.WriteFile(file, []byte(`{"SourceName":"a","DestinationName":"b","Action":"allow",`+more+`}`), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := fromFiles([]string{file}); (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %v, want an error with %s", more, err, want)
		}
	}
}
