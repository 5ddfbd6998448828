// Package ui tests the web UI in a real browser, against two federated datacenters that run
// the real binary.
//
// It is a separate module because it needs Chromium and its driver, which `make interop-ui`
// installs; without them each test reports a skip. Screenshots are saved in build/ui at the
// repository root.
package ui
