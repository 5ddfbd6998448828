// Package bench contains the benchmarks of whole agents.
package bench
