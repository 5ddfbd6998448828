package main

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"
)

var (
	licenceFile = regexp.MustCompile(`^(?i:licen[cs]e|copying)`)
	noticeFile  = regexp.MustCompile(`^(?i:notice|patents)`)
	separators  = regexp.MustCompile(`[^a-z0-9]+`)
)

// licences returns the SPDX IDs of the licence files at the top of a module, and the texts of those files and of its notices.
// An unknown licence is an error, so that somebody reads it before a release.
func licences(module fs.FS) (ids []string, texts []byte, err error) {
	entries, err := fs.ReadDir(module, ".")
	if err != nil {
		return nil, nil, err
	}
	for _, entry := range entries {
		notice := noticeFile.MatchString(entry.Name())
		if entry.IsDir() || (!notice && !licenceFile.MatchString(entry.Name())) || strings.HasSuffix(entry.Name(), ".go") {
			continue
		}
		text, err := fs.ReadFile(module, entry.Name())
		if err != nil {
			return nil, nil, err
		}
		texts = fmt.Appendf(texts, "---- %s\n\n%s\n\n", entry.Name(), text)
		if notice {
			continue
		}
		found := recognise(string(text))
		if len(found) == 0 {
			return nil, nil, fmt.Errorf("%s has an unknown licence: read it, and add it to packaging/sbom/licences.go", entry.Name())
		}
		ids = append(ids, found...)
	}
	if len(ids) == 0 {
		return nil, nil, errors.New("there is no licence file: use a copy that has one, or another library")
	}
	slices.Sort(ids)
	return slices.Compact(ids), texts, nil
}

// recognise returns the licences whose defining phrases a text has.
func recognise(text string) (ids []string) {
	words := separators.ReplaceAllString(strings.ToLower(text), " ")
	has := func(phrase string) bool { return strings.Contains(words, phrase) }
	if has("business source license") { // it names the open licence that applies years later
		return nil
	}
	bsd := has("redistribution and use in source and binary forms") && !has("all advertising materials")
	for id, found := range map[string]bool{
		"Apache-2.0":   has("apache license version 2 0"),
		"BSD-2-Clause": bsd && !has("endorse or promote"),
		"BSD-3-Clause": bsd && has("endorse or promote"),
		"ISC":          has("for any purpose with or without fee is hereby granted provided that"),
		"MIT":          has("permission is hereby granted free of charge to any person obtaining a copy of this software"),
		"MPL-2.0":      has("mozilla public license version 2 0"),
	} {
		if found {
			ids = append(ids, id)
		}
	}
	return ids
}
