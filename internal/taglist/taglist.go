// Package taglist reads tags from a label or an annotation.
package taglist

import "strings"

// Split splits a comma-separated list and drops empty tags. A backslash escapes a comma.
func Split(list string) (tags []string) {
	begun := ""
	for part := range strings.SplitSeq(list, ",") {
		if before, escaped := strings.CutSuffix(part, `\`); escaped {
			begun += before + ","
			continue
		}
		if tag := strings.TrimSpace(begun + part); tag != "" {
			tags = append(tags, tag)
		}
		begun = ""
	}
	if begun != "" { // the list ends with a backslash
		tags = append(tags, strings.TrimSuffix(begun, ",")+`\`)
	}
	return tags
}
