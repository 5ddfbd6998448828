// Package lab starts unmodified agents for tests.
package lab
