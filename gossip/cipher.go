package gossip

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"slices"
)

// Constants of memberlist's encrypted wire format, which it does not export. A packet is a label
// header followed by a payload. A stream starts with the dialer's label header and then carries
// one frame in each direction: encryptedFrame, the payload length, and the payload. A payload
// consists of a version byte, a nonce, and the AES-GCM output.
const (
	encryptedFrame  = 10
	frameHead       = 1 + 4
	payloadVersion  = 1
	payloadOverhead = 1 + 12 + 16
)

// errNoKey reuses memberlist's wording, because operators search for it.
var errNoKey = errors.New("no installed keys could decrypt the message: compare the gossip keys of both agents (consul keyring -list)")

func newGCM(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// decrypt tries each key on payload, with extra as the additional authenticated data, and returns
// the plaintext.
func decrypt(keys [][]byte, payload, extra []byte) ([]byte, error) {
	if len(payload) < payloadOverhead || payload[0] != payloadVersion {
		return nil, errors.New("the gossip message is not encrypted: set encrypt on its sender")
	}
	for _, key := range keys {
		gcm, err := newGCM(key)
		if err != nil {
			return nil, err
		}
		if msg, err := gcm.Open(nil, nil, payload[1:], extra); err == nil {
			return msg, nil
		}
	}
	return nil, errNoKey
}

// decryptFrame returns the plaintext of a stream frame.
func decryptFrame(keys [][]byte, frame []byte, label string) ([]byte, error) {
	n := min(len(frame), frameHead)
	return decrypt(keys, frame[n:], slices.Concat(frame[:n], []byte(label)))
}

// encryptFrame encrypts msg and wraps it in a stream frame.
func encryptFrame(key, msg []byte, label string) ([]byte, error) {
	gcm, err := newGCM(key)
	if err != nil {
		return nil, err
	}
	head := binary.BigEndian.AppendUint32([]byte{encryptedFrame}, uint32(len(msg)+payloadOverhead))
	return gcm.Seal(append(head, payloadVersion), nil, msg, slices.Concat(head, []byte(label))), nil
}
