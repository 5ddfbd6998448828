// Package ca has the types and rules of the mesh's certificate authority: identities,
// configuration, roots and their certificates. Package authority runs it on servers, package
// vault is its client of Vault, and package leaf keeps the certificates of an agent.
package ca
