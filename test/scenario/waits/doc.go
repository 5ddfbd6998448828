// Package waits has the scenarios of "consul drain -wait" and "consul maint -enable -wait" (R7).
package waits
