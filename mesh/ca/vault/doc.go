// Package vault keeps the keys of the mesh's authority in Vault's PKI secrets engine. One mount
// has the root, and another one the intermediate that signs a datacenter's leaves.
package vault
