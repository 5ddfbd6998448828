// Package notify wakes a goroutine without blocking.
package notify

// Signal sends on a buffered channel, unless a signal is already pending there.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
