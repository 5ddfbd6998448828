// Package snapfile implements the snapshot archive format: a gzipped tar of meta.json,
// state.bin and SHA256SUMS. It writes and verifies archives and reads the records in the
// state, but does not interpret or restore them.
package snapfile
