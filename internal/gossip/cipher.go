package gossip

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"slices"
)

// The format of memberlist's encrypted messages, which it does not export. A packet has the header
// with the label, and a payload. A stream has that header from the dialer, and then one frame in
// each direction: encryptedFrame, the length of the payload, and the payload. A payload has its
// version, a nonce, and the output of AES-GCM.
const (
	encryptedFrame  = 10
	frameHead       = 1 + 4
	payloadVersion  = 1
	payloadOverhead = 1 + 12 + 16
)

// errNoKey has memberlist's text, which operators search for.
var errNoKey = errors.New("no installed keys could decrypt the message: compare the gossip keys of both agents (consul keyring -list)")

func newGCM(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// decrypt returns the message of a payload. One of the keys must authenticate it and extra.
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

// decryptFrame returns the message of a stream's frame.
func decryptFrame(keys [][]byte, frame []byte, label string) ([]byte, error) {
	n := min(len(frame), frameHead)
	return decrypt(keys, frame[n:], slices.Concat(frame[:n], []byte(label)))
}

// encryptFrame returns the frame for a message in a stream.
func encryptFrame(key, msg []byte, label string) ([]byte, error) {
	gcm, err := newGCM(key)
	if err != nil {
		return nil, err
	}
	head := binary.BigEndian.AppendUint32([]byte{encryptedFrame}, uint32(len(msg)+payloadOverhead))
	return gcm.Seal(append(head, payloadVersion), nil, msg, slices.Concat(head, []byte(label))), nil
}
