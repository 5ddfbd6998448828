// Package backup describes a server's automatic backups.
package backup

import "time"

// Archive describes one automatic backup file.
type Archive struct {
	File       string // absolute path on the server
	Time       time.Time
	Size       int64 // in bytes
	Datacenter string
	Node       string
	Cluster    string // first eight characters of the cluster's ID
	Index      uint64 // 0 if the archive is damaged
	Damage     string `json:",omitempty"` // why the archive cannot be restored
}

// List is the content of a server's backup directory, with the newest archive first.
type List struct {
	Node     string
	Cluster  string // first eight characters of the cluster's ID; empty until the server belongs to a cluster
	Path     string
	Enabled  bool
	Problem  string `json:",omitempty"` // why the latest backup was not saved or not copied
	Archives []Archive
}
