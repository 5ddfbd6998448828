// Package machine reports the host's memory, CPU, operating system and disk information for
// /v1/agent/host and the host metrics, and serves the process's pprof profiles. It is read-only.
package machine
