package gossip

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"consul.internal/internal/durable"
	"consul.internal/internal/fault"
	"github.com/hashicorp/memberlist"
	"go.uber.org/zap"
)

const (
	// maxKeyringFile is the maximum size of a keyring file, enough for more than 1,000 keys.
	maxKeyringFile = 64 << 10
	// nextSuffix is the suffix of the file in which serf saves changed keys. Serf overwrites that
	// file in place, so a crash can corrupt it. Its contents replace the keyring file only if
	// they are valid.
	nextSuffix = ".next"
)

// ParseKey decodes a gossip key: base64 of 16, 24 or 32 bytes.
func ParseKey(text string) ([]byte, error) {
	if strings.HasPrefix(text, fingerprintPrefix) {
		return nil, fault.Newf(fault.Invalid, "this is the fingerprint of a gossip key: list the keys with a token that has keyring:write")
	}
	key, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, fault.Newf(fault.Invalid, "the gossip key is not base64: %w; \"consul keygen\" makes one", err)
	}
	if err := memberlist.ValidateKey(key); err != nil {
		return nil, fault.Newf(fault.Invalid, "the gossip key has %d bytes, not 16, 24 or 32; \"consul keygen\" makes one", len(key))
	}
	return key, nil
}

func parseKeys(texts []string) ([][]byte, error) {
	var keys [][]byte
	for _, text := range texts {
		key, err := ParseKey(text)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) }) {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// ReadKeyring returns the keys in a keyring file, primary key first. It returns no keys if the
// file does not exist, and an error if the file is corrupt or empty.
func ReadKeyring(path string) ([][]byte, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("could not open the gossip keyring file: %w", err)
	}
	data, err := io.ReadAll(io.LimitReader(f, maxKeyringFile+1))
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, fmt.Errorf("could not read the gossip keyring file: %w", err)
	}
	keys, err := decodeKeyring(data)
	if err != nil {
		return nil, fault.Newf(fault.Invalid,
			"keyring file %s cannot be used: %w; "+
				"restore it from another agent of the pool, or remove it and start with -encrypt and the pool's key", path, err)
	}
	return keys, nil
}

func decodeKeyring(data []byte) ([][]byte, error) {
	if len(data) > maxKeyringFile {
		return nil, fmt.Errorf("the gossip keyring is larger than %d bytes", maxKeyringFile)
	}
	if len(bytes.TrimSpace(data)) == 0 {
		return nil, errors.New("the gossip keyring is empty")
	}
	var texts []string
	if err := json.Unmarshal(data, &texts); err != nil {
		return nil, fmt.Errorf("the gossip keyring is damaged: %w", err)
	}
	if len(texts) == 0 {
		return nil, errors.New("the gossip keyring has no keys")
	}
	return parseKeys(texts)
}

func encodeKeyring(keys [][]byte) ([]byte, error) {
	texts := make([]string, len(keys))
	for i, k := range keys {
		texts[i] = base64.StdEncoding.EncodeToString(k)
	}
	return json.MarshalIndent(texts, "", "  ")
}

// keyring holds the pool's gossip keys and persists them to a file.
type keyring struct {
	*memberlist.Keyring
	path string
	mu   sync.Mutex // held while the file is written
	kept [][]byte   // keys currently in the file
	told [][]byte   // keys last given to Encryption.Changed

	configured []byte   // first configured key, or nil
	used       []string // fingerprints of the keys that this agent has encrypted with
}

// openKeyring loads the keyring file, falling back to the configured keys if there is no file.
// It returns nil if the pool is not encrypted.
func openKeyring(cfg Encryption, log *zap.Logger) (*keyring, error) {
	if cfg.Managed != nil {
		return &keyring{Keyring: &cfg.Managed.ring}, nil
	}
	wanted, err := parseKeys(cfg.Keys)
	if err != nil {
		return nil, err
	}
	k := &keyring{path: cfg.KeyringFile}
	if cfg.InMemory && k.path != "" {
		if _, err := os.Stat(k.path); err == nil && len(wanted) == 0 {
			return nil, fault.Mistake(fault.InKey("disable_keyring_file",
				"this agent's gossip was encrypted: "+
					"%s has its keys, but disable_keyring_file says not to use it and no key is configured; "+
					"set encrypt, or remove the file to gossip in plain text", k.path))
		}
		k.path = ""
	}
	if len(wanted) > 0 {
		k.configured = wanted[0]
	}
	keys := wanted
	if k.path != "" {
		stored, err := k.read()
		if err != nil {
			return nil, err
		}
		if len(stored) > 0 {
			keys = stored
			if err := k.readUsed(); err != nil {
				return nil, err
			}
			switch {
			case k.configured == nil || bytes.Equal(k.configured, stored[0]):
			case k.fallback() != nil:
				log.Warn("the configured gossip key is not in use, because the keyring file takes precedence; "+
					"it is tried if no agent can be joined with the keys of the file", zap.String("file", k.path))
			default:
				log.Warn("the configured gossip key is not in use, because the keyring file has replaced it; "+
					"set encrypt to the key that \"consul keyring -list-primary\" shows in the pool (with ACLs, it needs keyring:write). "+
					"If encrypt has that key already, stop this agent, delete the file and start it", zap.String("file", k.path))
			}
		}
	}
	if len(keys) == 0 {
		return nil, nil
	}
	if k.Keyring, err = memberlist.NewKeyring(keys, keys[0]); err != nil {
		return nil, fault.With(fault.Invalid, err)
	}
	return k, k.save()
}

// read returns the keys in the keyring file. If serf's file (see nextSuffix) exists and is valid,
// read first copies its keys to the keyring file.
func (k *keyring) read() ([][]byte, error) {
	next := k.path + nextSuffix
	if data, err := os.ReadFile(next); err == nil && len(data) <= maxKeyringFile {
		if keys, err := decodeKeyring(data); err == nil {
			k.kept = keys
			return keys, k.write(keys)
		}
	}
	keys, err := ReadKeyring(k.path)
	if err != nil || len(keys) == 0 {
		return nil, err
	}
	sum, err := os.ReadFile(k.path + sumSuffix)
	switch {
	case errors.Is(err, fs.ErrNotExist): // written by an earlier version or by an operator
	case err != nil:
		return nil, fmt.Errorf("could not read the checksum of the gossip keyring file: %w", err)
	case strings.TrimSpace(string(sum)) != keySum(keys):
		return nil, fault.Newf(fault.Invalid,
			"keyring file %s was changed or damaged since this agent wrote it; "+
				"restore it from another agent of the pool, or, if the change was intended, remove %s", k.path, k.path+sumSuffix)
	}
	k.kept = keys
	return keys, nil
}

// sumSuffix is the suffix of the keyring's checksum file. A corrupt key can still look valid, and
// would cut the agent off from the pool.
const sumSuffix = ".sum"

func keySum(keys [][]byte) string {
	return fmt.Sprintf("%08x", crc32.Checksum(bytes.Join(keys, []byte{0}), crc32.MakeTable(crc32.Castagnoli)))
}

// tell calls changed if the keys differ from those of its last call. k and changed may be nil.
func (k *keyring) tell(changed func([][]byte)) {
	if k == nil || changed == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if keys := slices.Clone(k.GetKeys()); !slices.EqualFunc(keys, k.told, bytes.Equal) {
		k.told = keys
		changed(keys)
	}
}

// save writes the file if the keys have changed.
func (k *keyring) save() error {
	if k == nil || k.path == "" {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	keys := k.GetKeys()
	if slices.EqualFunc(keys, k.kept, bytes.Equal) {
		if _, err := os.Stat(k.path + nextSuffix); err == nil {
			return errors.Join(durable.Remove(k.path+nextSuffix), k.markUsed(keys[0]))
		}
		return k.markUsed(keys[0])
	}
	kept := make([][]byte, len(keys))
	for i, key := range keys {
		kept[i] = bytes.Clone(key)
	}
	if err := k.write(kept); err != nil {
		return err
	}
	k.kept = kept
	return k.markUsed(kept[0])
}

func (k *keyring) write(keys [][]byte) error {
	data, err := encodeKeyring(keys)
	if err != nil {
		return err
	}
	if err := durable.MkdirAll(filepath.Dir(k.path)); err != nil {
		return fmt.Errorf("could not create the directory of the gossip keyring file: %w", err)
	}
	// Keys without a checksum are accepted. The checksum is therefore removed first and written
	// last, so that a crash in between does no harm.
	if err := durable.Remove(k.path + sumSuffix); err != nil {
		return fmt.Errorf("could not remove the old checksum of the gossip keyring file: %w", err)
	}
	if err := durable.WriteFile(k.path, data); err != nil {
		return fmt.Errorf("could not save the gossip keyring: %w", err)
	}
	if err := durable.WriteFile(k.path+sumSuffix, []byte(keySum(keys)+"\n")); err != nil {
		return fmt.Errorf("could not save the checksum of the gossip keyring: %w", err)
	}
	if err := durable.Remove(k.path + nextSuffix); err != nil {
		return fmt.Errorf("could not remove the temporary gossip keyring file: %w", err)
	}
	return nil
}

// EncodeKey returns a key in base64.
func EncodeKey(key []byte) string { return base64.StdEncoding.EncodeToString(key) }
