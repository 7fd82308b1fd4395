// Package notify signals goroutines through channels with one slot.
package notify

// Wake sends a signal to a channel with one slot, if that has none already.
func Wake(signal chan<- struct{}) {
	select {
	case signal <- struct{}{}:
	default:
	}
}
