// Package definition decodes and validates service and check definitions from configuration
// files and the HTTP API. Package checks runs the checks.
package definition
