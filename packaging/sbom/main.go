// Command sbom prints a CycloneDX list of the libraries in a binary, with their licences. Run it in the binary's module:
//
//	sbom VERSION BINARY
//
// The output depends only on the version and the binary, so a release stays reproducible.
package main

import (
	"cmp"
	"debug/buildinfo"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"path"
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
	components := []cdx.Component{library("stdlib", info.GoVersion, named("BSD-3-Clause"))}
	for _, module := range info.Deps {
		if module.Path == "consul.internal" { // consul-kubernetes imports the main module
			continue
		}
		found, err := licences(os.DirFS(dirs[module.Path]))
		if err != nil {
			return fmt.Errorf("module %s in %q: %w", module.Path, dirs[module.Path], err)
		}
		module = cmp.Or(module.Replace, module)
		components = append(components, library(module.Path, module.Version, named(found...)))
	}
	bom := cdx.NewBOM()
	bom.Components = &components
	bom.Metadata = &cdx.Metadata{Component: &cdx.Component{
		Type: cdx.ComponentTypeApplication, Name: path.Base(info.Path), Version: version, Licenses: named("MPL-2.0"),
	}}
	return cdx.NewBOMEncoder(w, cdx.BOMFileFormatJSON).SetPretty(true).EncodeVersion(bom, cdx.SpecVersion1_6)
}

// moduleDirs returns the directory of each module that a package needs.
func moduleDirs(pkg string) (map[string]string, error) {
	cmd := exec.Command(cmp.Or(os.Getenv("GO"), "go"), "list", "-deps", "-f", "{{with .Module}}{{.Path}} {{.Dir}}{{end}}", pkg)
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
