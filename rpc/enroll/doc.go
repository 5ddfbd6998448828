// Package enroll lets a client agent without a certificate request one (auto_encrypt).
// Each connection carries a single request, for either the roots or an agent certificate, and its
// reply. Each message is a four-byte length followed by CBOR.
package enroll
