// Package enroll carries the requests of agents that may have no valid certificate: those of auto_encrypt, and the exchanges of
// enrolled machines. Each connection carries a single request and its reply. Each message is a four-byte length followed by CBOR.
package enroll
