package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/fstest"

	cdx "github.com/CycloneDX/cyclonedx-go"
)

func TestLicences(t *testing.T) {
	const bsd = "Redistribution and use in source\r\n// and binary forms"
	for _, c := range []struct{ file, text, want string }{
		{"LICENSE", bsd, "BSD-2-Clause"},
		{"License.txt", bsd + " may not endorse or promote", "BSD-3-Clause"},
		{"COPYING", "Mozilla Public License, version 2.0\nApache License\n  Version 2.0", "Apache-2.0 MPL-2.0"},
		{"LICENSE", "Business Source License 1.1. Change License: Apache License, Version 2.0", ""},
		{"LICENSE", "All rights reserved.", ""},
		{"license.go", bsd, ""},
		{"NOTICE", bsd, ""},
	} {
		got, _, err := licences(fstest.MapFS{c.file: {Data: []byte(c.text)}})
		if strings.Join(got, " ") != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%s with %q: %v, %v; want %q", c.file, c.text, got, err, c.want)
		}
	}
}

// TestWrite lists the libraries of this program.
func TestWrite(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "sbom")
	if out, err := exec.Command("go", "build", "-o", binary, ".").CombinedOutput(); err != nil {
		t.Fatalf("go build failed: %v\n%s", err, out)
	}
	var out bytes.Buffer
	if err := write(&out, "1.2.3", binary); err != nil {
		t.Fatal(err)
	}
	var bom cdx.BOM
	if err := cdx.NewBOMDecoder(&out, cdx.BOMFileFormatJSON).Decode(&bom); err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, c := range *bom.Components {
		got[c.Name] = (*c.Licenses)[0].License.ID
		if c.Name == "stdlib" && c.Version != runtime.Version() {
			t.Errorf("the list records Go as %q, want %q", c.Version, runtime.Version())
		}
	}
	if got["github.com/CycloneDX/cyclonedx-go"] != "Apache-2.0" || got["stdlib"] == "" || bom.Metadata.Component.Version != "1.2.3" {
		t.Errorf("the libraries of %+v are %v", bom.Metadata.Component, got)
	}
	texts, err := os.ReadFile(binary + ".licences")
	for _, want := range []string{"The Go Authors", "==== github.com/CycloneDX/cyclonedx-go v", "Apache License", "---- NOTICE"} {
		if !bytes.Contains(texts, []byte(want)) {
			t.Errorf("the licences' texts lack %q: %v", want, err)
		}
	}
}
