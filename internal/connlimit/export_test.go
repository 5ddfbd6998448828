package connlimit

// Len returns the number of tracked sources.
func (s *Sources) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.order.Len()
}
