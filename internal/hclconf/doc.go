// Package hclconf parses configuration text into a tree and decodes the tree strictly into Go structs.
//
// HCL and JSON produce the same tree. The HCL parser is built on hcl/v2's lexer, but accepts HCL 1 syntax that hcl/v2's own parser
// rejects: quoted keys in blocks, commas or no separator between attributes, "k { }" for "k = { }", and literal "${" and "%{" in
// strings. There are no variables, functions or expressions.
//
// Every error has a file, line and column, and all errors in an input are returned together. An error quotes no value that
// could be a secret. The package knows nothing about specific configuration keys.
package hclconf
