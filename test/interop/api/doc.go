// Package api lists, in expected.txt, the official Go client's tests that fail because they need
// features the agent lacks. scripts/interop-api.sh runs the client's test suite.
package api
