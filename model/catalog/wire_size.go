package catalog

import "encoding/json"

// fieldNames is an upper estimate of the bytes that the names and the short values of a record's fields take in a message.
const fieldNames = 512

// WireSize estimates the bytes of c in a message.
func (c *Check) WireSize() int {
	n := fieldNames + len(c.Node) + len(c.CheckID) + len(c.Name) + len(c.Notes) + len(c.Output) + len(c.ServiceID) + len(c.ServiceName)
	for _, tag := range c.ServiceTags {
		n += 3 + len(tag)
	}
	return n
}

// WireSize estimates the bytes of s in a message.
func (s *Service) WireSize() int {
	data, _ := json.Marshal(s) // a service comes from JSON or HCL
	return fieldNames + len(data)
}

// WireSize estimates the bytes of n in a message.
func (n *Node) WireSize() int {
	size := fieldNames + len(n.Name)
	for _, m := range []map[string]string{n.TaggedAddresses, n.Meta} {
		for k, v := range m {
			size += 6 + len(k) + len(v)
		}
	}
	return size
}
