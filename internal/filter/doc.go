// Package filter evaluates the boolean expressions of the ?filter parameter against Go values,
// selecting fields by their JSON names. It uses the go-bexpr language, limits the cost of an
// expression, and checks each selector against the value's type up front.
package filter
