// Package answers contains the scenarios of DNS answers under outages, failover and steering.
package answers
