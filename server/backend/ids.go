package backend

import (
	"regexp"
)

var uuidForm = regexp.MustCompile(`^[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}$`)

// IsUUID reports whether an ID or secret has the form of a UUID.
func IsUUID(id string) bool { return uuidForm.MatchString(id) }

// Restorable reports whether a request may create an entry with the caller-chosen id. Only a restore from a backup may do so.
func Restorable(id string, restore bool) bool { return restore && IsUUID(id) }

// HiddenSecret replaces a secret that the client may not read.
const HiddenSecret = "<hidden>"
