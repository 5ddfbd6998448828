// Package ca defines the types and rules of the mesh's certificate authority (CA): identities,
// configuration and root certificates. Package authority runs the CA on servers, package vault
// is the Vault provider, and package leaf manages an agent's certificates.
package ca
