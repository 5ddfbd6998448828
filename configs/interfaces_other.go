//go:build !linux || portable

package configs

import "net/netip"

func temporaryAddrs() map[netip.Addr]bool { return nil }

func defaultRouteInterfaces() map[string]bool { return nil }

func guestBridges() map[int]bool { return nil }
