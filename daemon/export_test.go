package daemon

// OpenOrder returns the names of the components in the order of their opening. They close in the reverse order.
func (d *Daemon) OpenOrder() (names []string) {
	for _, c := range d.closers {
		names = append(names, c.name)
	}
	return names
}
