package fastpath

// Stats returns the number of entries, valid or not, and their size in bytes.
func (t *Table) Stats() (entries, bytes int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.used, t.bytes
}
