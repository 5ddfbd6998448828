package gossip

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"slices"
	"strings"

	"consul.internal/internal/durable"
	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/serf"
	"go.uber.org/zap"
)

const (
	// usedSuffix is the suffix of the file that lists the fingerprints of every key this agent has
	// encrypted with. The list distinguishes an outdated configured key from a new one.
	usedSuffix = ".used"
	// maxUsed caps the number of saved fingerprints, enough for ten years of daily key rotation.
	maxUsed = 4096
)

func fingerprint(key []byte) string { return fmt.Sprintf("%x", sha256.Sum256(key))[:16] }

// fingerprintPrefix marks a fingerprint. The colon makes it invalid as a key.
const fingerprintPrefix = "fingerprint:"

// Fingerprints returns counts, which is keyed by base64 keys, with a fingerprint in place of each key.
func Fingerprints(counts map[string]int) map[string]int {
	out := make(map[string]int, len(counts))
	for text, n := range counts {
		key, err := ParseKey(text)
		if err != nil { // a member can report any text
			key = []byte(text)
		}
		out[fingerprintPrefix+fingerprint(key)] += n
	}
	return out
}

// readUsed loads the fingerprints of the keys that this agent has encrypted with. Earlier releases saved no fingerprints. In that
// case the configured key is marked as used, because it may be an old key that was removed from the keyring.
func (k *keyring) readUsed() error {
	data, err := os.ReadFile(k.path + usedSuffix)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("could not read the file of former gossip keys: %w", err)
	}
	if k.used = strings.Fields(string(data)); len(k.used) == 0 && k.configured != nil {
		return k.markUsed(k.configured)
	}
	return nil
}

// markUsed saves the fingerprint of a key. The caller holds k.mu, or has not shared k yet.
func (k *keyring) markUsed(key []byte) error {
	if slices.Contains(k.used, fingerprint(key)) {
		return nil
	}
	used := append(k.used[max(0, len(k.used)-maxUsed+1):], fingerprint(key))
	if err := durable.WriteFile(k.path+usedSuffix, []byte(strings.Join(used, "\n")+"\n")); err != nil {
		return fmt.Errorf("could not save the file of former gossip keys: %w", err)
	}
	k.used = used
	return nil
}

// fallback returns the configured key, or nil if this agent has ever encrypted with it.
func (k *keyring) fallback() []byte {
	if k == nil || k.path == "" {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if slices.Contains(k.used, fingerprint(k.configured)) {
		return nil
	}
	return k.configured
}

// IgnoresConfiguredKey reports whether the keyring file has kept this member from ever encrypting with its configured key.
func (p *Pool) IgnoresConfiguredKey() bool { return p.keys.fallback() != nil }

// replace makes key the only key.
func (k *keyring) replace(key []byte) error {
	errs := []error{k.AddKey(key), k.UseKey(key)}
	// Iterate backwards: RemoveKey shifts later keys in place, in a slice shared with readers.
	for _, old := range slices.Backward(k.GetKeys()[1:]) {
		errs = append(errs, k.RemoveKey(old))
	}
	return errors.Join(errs...)
}

// adoptConfiguredKey replaces the keyring with the configured key if this agent missed a key rotation. It assumes a missed rotation
// if this agent is not in a working pool, and an agent at addrs encrypts with the configured key. Messages encrypted with that key
// are rejected until it is adopted.
func (p *Pool) adoptConfiguredKey(ctx context.Context, addrs []string) bool {
	key := p.keys.fallback()
	if key == nil || p.working() {
		return false
	}
	i := slices.IndexFunc(addrs, func(addr string) bool { return p.answersWith(ctx, addr, key) })
	if i < 0 || p.working() {
		return false
	}
	if err := p.keys.replace(key); err != nil {
		p.log.Error("could not replace the gossip keys by the key of the encrypt setting; make the keyring file writable and restart the agent",
			zap.String("file", p.keys.path), zap.Error(err))
		return false
	}
	p.saveKeys()
	p.log.Warn("replaced the saved gossip keys by the key of the encrypt setting, because the pool has changed to that key",
		zap.String("file", p.keys.path), zap.String("confirmed_by", addrs[i]))
	return true
}

// working reports whether the pool has several live members, including a server. A server is
// required because client agents that missed the same key rotation may have joined each other.
func (p *Pool) working() bool {
	return !p.alone() && slices.ContainsFunc(p.serfMembers(), func(m serf.Member) bool {
		return m.Status == serf.StatusAlive && m.Tags["role"] == RoleServer
	})
}

// answersWith reports whether the agent at addr accepts a ping encrypted with key and encrypts
// its ack with the same key.
func (p *Pool) answersWith(ctx context.Context, addr string, key []byte) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*p.cfg.Timers.DialTimeout)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	var ping, ack struct{ SeqNo uint32 }
	ping.SeqNo = rand.Uint32()
	msg, err := encode(wirePing, ping)
	if err == nil {
		msg, err = encryptFrame(key, msg, p.cfg.Label)
	}
	if err != nil {
		return false
	}
	c, err := p.network.Dial(ctx, addr)
	if err != nil {
		return false
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	if memberlist.AddLabelHeaderToStream(c, p.cfg.Label) != nil {
		return false
	}
	if _, err := c.Write(msg); err != nil {
		return false
	}
	frame, _ := io.ReadAll(io.LimitReader(c, maxPacket)) // an incomplete frame fails to decrypt
	msg, err = decryptFrame([][]byte{key}, frame, p.cfg.Label)
	isAck := err == nil && len(msg) > 0 && msg[0] == wireAck
	return isAck && decode(msg[1:], &ack) && ack == ping
}
