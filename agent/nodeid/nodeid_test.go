package nodeid

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestDamagedNodeID checks that Load refuses a node-id file whose content was
// damaged, and accepts an ID that node_id sets.
func TestDamagedNodeID(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "node-id")
	first, err := Load(dir, "")
	if err != nil {
		t.Fatal(err)
	}
	if again, err := Load(dir, ""); err != nil || again != first {
		t.Errorf("again: %s, %v", again, err)
	}
	flipped := []byte(first)
	flipped[0] ^= 1 // changes one hexadecimal digit: '0' and '1', '8' and '9', 'b' and 'c' ...
	if flipped[0] == '`' || flipped[0] == 'g' {
		flipped[0] = '0'
	}
	if err := os.WriteFile(path, flipped, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(dir, ""); err == nil || !strings.Contains(err.Error(), "holds another node ID than was written there") {
		t.Errorf("after a flip: %v", err)
	}
	const own = "aaaaaaaa-1111-2222-3333-444444444444"
	if id, err := Load(dir, own); err != nil || id != own {
		t.Errorf("with node_id: %s, %v", id, err)
	}
	if id, err := Load(dir, ""); err != nil || id != own {
		t.Errorf("node_id was not kept: %s, %v", id, err)
	}
}
