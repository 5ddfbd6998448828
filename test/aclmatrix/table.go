package aclmatrix

import (
	"bufio"
	"fmt"
	"os"
	"strings"
)

// Line is a table row and its line number in the file.
type Line struct {
	Number int
	Cells  []string
}

// Read reads a table whose columns are separated by " | ". It skips blank lines and lines
// that start with "#".
func Read(path string, columns int) (lines []Line, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // read only
	scan := bufio.NewScanner(f)
	for n := 1; scan.Scan(); n++ {
		text := strings.TrimSpace(scan.Text())
		if text == "" || strings.HasPrefix(text, "#") {
			continue
		}
		cells := strings.Split(" "+text+" ", " | ")
		if len(cells) != columns {
			return nil, fmt.Errorf("%s:%d has %d columns, not %d", path, n, len(cells), columns)
		}
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		if cells[columns-1] == "" {
			return nil, fmt.Errorf("%s:%d names no source", path, n)
		}
		lines = append(lines, Line{n, cells})
	}
	return lines, scan.Err()
}
