package aclops

import (
	"bytes"
	"errors"
	"io/fs"
	"path/filepath"
	"strconv"

	"consul.internal/internal/durable"
	"consul.internal/internal/hclconf"
	"go.uber.org/zap"
)

// bootstrapReset is the file in the data directory where an operator writes the reset index to
// allow ACLs to be bootstrapped again.
const bootstrapReset = "acl-bootstrap-reset"

// TakeReset returns the index in the bootstrapReset file and deletes the file, so that it works
// only once. It returns 0 if the file is missing or unusable.
func TakeReset(dataDir string, log *zap.Logger) uint64 {
	if dataDir == "" {
		return 0
	}
	path := filepath.Join(dataDir, bootstrapReset)
	text, err := hclconf.ReadFile(path)
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			log.Error("could not read the file that allows another ACL bootstrap, so it is ignored; "+
				"check its owner and permissions", zap.String("file", path), zap.Error(err))
		}
		return 0
	}
	index, err := strconv.ParseUint(string(bytes.TrimSpace(text)), 10, 64)
	if err != nil {
		log.Error("the file that allows another ACL bootstrap has no reset index; "+
			"write the number from the refused bootstrap into it", zap.String("file", path))
		return 0
	}
	if err := durable.Remove(path); err != nil {
		log.Error("could not remove the file that allows another ACL bootstrap, so it is ignored; "+
			"check its owner and permissions", zap.String("file", path), zap.Error(err))
		return 0
	}
	return index
}
