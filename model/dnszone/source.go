package dnszone

// Source names the servers from which a secondary zone is copied.
type Source struct {
	Primaries []string `cbor:",omitempty" json:",omitempty"` // addresses with ports
}
