// Package lookups has the scenarios of "consul lookups".
package lookups
