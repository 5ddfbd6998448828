// Package cluster contains the scenarios of one datacenter: its members, leaders, sessions and addresses.
package cluster
