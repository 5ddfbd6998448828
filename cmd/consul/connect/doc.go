// Package connect has the commands below "consul connect".
package connect
