// Package vault keeps the mesh CA's keys in Vault's PKI secrets engine. It uses one mount for the
// root and a second for the intermediate that signs a datacenter's leaf certificates.
package vault
