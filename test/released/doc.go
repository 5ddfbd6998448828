// Package released tests backward compatibility: the current binary must read the data that past
// releases stored and still offer every interface they offered. It contains only tests.
package released
