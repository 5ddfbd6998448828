// Package upgrade contains the rolling upgrades of "make test-upgrade".
package upgrade
