// Package doctor implements "consul doctor", which checks a machine, its configuration and its
// running agent, and prints each problem with a suggested fix. It changes nothing.
package doctor
