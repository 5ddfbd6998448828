// Package process contains the scenarios that need a real process, such as signals, floods and a full disk.
package process
