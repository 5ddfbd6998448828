// Command sbom prints a CycloneDX list of the libraries in a binary, with their licences. Run it in the binary's module:
//
//	sbom VERSION BINARY
//
// It also writes the licences' texts to BINARY.licences. The output depends only on the version and the binary, so a release stays reproducible.
package main

import (
	"bytes"
	"cmp"
	"debug/buildinfo"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"path"
	"runtime/debug"
	"strings"

	cdx "github.com/CycloneDX/cyclonedx-go"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: sbom VERSION BINARY")
		os.Exit(2)
	}
	if err := write(os.Stdout, os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintf(os.Stderr, "could not list the libraries of %s: %v\n", os.Args[2], err)
		os.Exit(1)
	}
}

func write(w io.Writer, version, binary string) error {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return err
	}
	dirs, err := moduleDirs(info.Path)
	if err != nil {
		return err
	}
	var components []cdx.Component
	var texts bytes.Buffer
	for _, module := range append([]*debug.Module{{Path: "stdlib", Version: info.GoVersion}}, info.Deps...) {
		if module.Path == "consul.internal" { // consul-kubernetes imports the main module
			continue
		}
		found, text, err := licences(os.DirFS(dirs[module.Path]))
		if err != nil {
			return fmt.Errorf("module %s in %q: %w", module.Path, dirs[module.Path], err)
		}
		module = cmp.Or(module.Replace, module)
		components = append(components, library(module.Path, module.Version, named(found...)))
		fmt.Fprintf(&texts, "==== %s %s\n\n%s", module.Path, module.Version, text)
	}
	if err := os.WriteFile(binary+".licences", texts.Bytes(), 0o644); err != nil {
		return err
	}
	bom := cdx.NewBOM()
	bom.Components = &components
	bom.Metadata = &cdx.Metadata{Component: &cdx.Component{
		Type: cdx.ComponentTypeApplication, Name: path.Base(info.Path), Version: version, Licenses: named("MPL-2.0"),
	}}
	return cdx.NewBOMEncoder(w, cdx.BOMFileFormatJSON).SetPretty(true).EncodeVersion(bom, cdx.SpecVersion1_6)
}

// moduleDirs returns the directory of each module that a package needs, and that of Go itself as "stdlib".
func moduleDirs(pkg string) (map[string]string, error) {
	const format = "{{with .Module}}{{.Path}} {{.Dir}}{{else}}stdlib {{.Root}}{{end}}"
	cmd := exec.Command(cmp.Or(os.Getenv("GO"), "go"), "list", "-deps", "-f", format, pkg)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	dirs := map[string]string{}
	for line := range strings.Lines(string(out)) {
		module, dir, _ := strings.Cut(strings.TrimSpace(line), " ")
		dirs[module] = dir
	}
	return dirs, err
}

func library(name, version string, licences *cdx.Licenses) cdx.Component {
	purl := "pkg:golang/" + name + "@" + url.QueryEscape(version)
	return cdx.Component{Type: cdx.ComponentTypeLibrary, BOMRef: purl, PackageURL: purl, Name: name, Version: version, Licenses: licences}
}

func named(ids ...string) *cdx.Licenses {
	var list cdx.Licenses
	for _, id := range ids {
		list = append(list, cdx.LicenseChoice{License: &cdx.License{ID: id}})
	}
	return &list
}
