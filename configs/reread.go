package configs

import (
	"bytes"
	"crypto/sha256"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"consul.internal/internal/hclconf"
)

// Reread returns the settings that the sources of s currently produce. It returns s itself, without parsing, if no text has changed.
func (s *Settings) Reread(host Host) (*Settings, error) {
	if slices.ContainsFunc(s.input.Files, isStream) {
		return s, nil
	}
	l := newLoader(s.input)
	l.textsOnly = true
	l.sources()
	same := func(a, b sourceText) bool { return a.name == b.name && bytes.Equal(a.text, b.text) }
	if len(l.errs) == 0 && slices.EqualFunc(l.texts, s.texts, same) {
		return s, nil
	}
	next, _, err := Resolve(s.input, host)
	return next, err
}

// isStream reports whether path is a pipe or a device, such as /dev/stdin. A second read would find nothing there, or block.
func isStream(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.IsDir() && !info.Mode().IsRegular()
}

// Files returns the configuration files and directories of s, and the certificates and keys that they name.
func (s *Settings) Files() []string {
	all := slices.Clone(s.Paths.Config)
	for _, t := range s.texts[:len(s.texts)-len(s.input.Fragments)] {
		if t.name != localConfigVariable {
			all = append(all, t.name)
		}
	}
	return append(all, s.certificateFiles()...)
}

func (s *Settings) certificateFiles() []string {
	all := []string{s.DNS.Recursion.CAFile}
	for _, p := range []TLSPart{s.TLS.InternalRPC, s.TLS.HTTPS} {
		all = append(all, p.CAFile, p.CAPath, p.CertFile, p.KeyFile)
		entries, _ := os.ReadDir(p.CAPath) // the component reports an error
		for _, e := range entries {
			all = append(all, filepath.Join(p.CAPath, e.Name()))
		}
	}
	for _, f := range s.Federation.Followed {
		all = append(all, f.CAFile, f.CertFile, f.KeyFile)
	}
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(path string) bool { return path == "" })
}

// checksums maps a path to the hash of its content.
type checksums map[string][sha256.Size]byte

func (s *Settings) sumCertificates() checksums {
	sums := checksums{}
	for _, path := range s.certificateFiles() {
		if isStream(path) {
			continue
		}
		if text, err := hclconf.ReadAgentPEM(path); err == nil {
			sums[path] = sha256.Sum256(text)
		}
	}
	return sums
}

// ReplacedFiles returns the certificates and keys that have changed, appeared or vanished since s was loaded.
func (s *Settings) ReplacedFiles() []string {
	now := s.sumCertificates()
	all := maps.Clone(now)
	maps.Copy(all, s.certificates)
	return slices.DeleteFunc(sorted(all), func(path string) bool { return now[path] == s.certificates[path] })
}
