// Package lan manages a datacenter's gossip pool, through which all of its agents discover each
// other. The package interprets member tags (datacenter, role, node ID, ports, versions), rejects
// members with incompatible tags, and keeps trying to join until it succeeds. ServerList chooses the
// servers that the agent uses.
//
// It does not update the catalog and does not decide which servers vote.
package lan
