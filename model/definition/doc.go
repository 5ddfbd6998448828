// Package definition decodes and validates service and check definitions from configuration
// files and the HTTP API. Validation specific to each check type is in package checks.
package definition
