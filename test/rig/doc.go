//go:build linux

// Package rig runs real processes on one Linux machine as if they were on separate machines,
// and injects faults: packets are delayed, queued, lost or cut, in one direction or both; processes
// are killed or stopped, or their wall clocks shifted; disks are filled, frozen, slowed or lose
// power. It is for tests. It needs root, /dev/net/tun, loop devices and a few tools (e2fsprogs,
// util-linux, mount, strace), but not netem, nftables or device-mapper. Available reports what
// is missing.
//
// Each host is a network namespace with one TUN device. An in-process switch forwards packets
// between hosts, so each direction between two hosts can have its own rule. The namespaces
// are anonymous and disappear with their last process. Processes die with the rig, even if
// the rig is killed; the next rig removes leftover mounts.
//
// Only IPv4 is supported, and all clocks have one speed. The package
// also helps analyze results: CheckLinearizable checks a History of operations, Summarize
// reports latencies, and LongestGap measures downtime.
package rig
