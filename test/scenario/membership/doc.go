// Package membership contains the scenarios in which addresses, roles and disks change, and a datacenter must stay one cluster (G6).
package membership
