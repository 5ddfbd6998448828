// Package udp provides UDP sockets that read and send datagrams in batches and reply from the
// address that a query was sent to, and a Dialer for the sockets of queries to other servers.
//
// On Linux, a Socket can bypass the runtime's network poller. The poller wakes an idle thread for
// each datagram, even while another thread is already reading the socket, which accounts for a
// quarter of the cost of a DNS answer. It also checks for datagrams only when a CPU is idle, or
// every ten milliseconds. An unpolled Socket instead blocks its thread in the kernel when there
// is nothing to read. That CPU is unavailable to other goroutines until the scheduler notices,
// so there must be more CPUs than unpolled sockets.
package udp

const (
	// BatchSize is the maximum number of datagrams in a batch. Larger batches are hardly
	// faster.
	BatchSize = 32
	// Buffer is the size of the buffer for a datagram and its reply. DNS queries are far
	// smaller. Longer datagrams are cut off.
	Buffer = 4096
)
