// Package arch enforces repository rules that the compiler cannot check, such as forbidden
// imports and banned constructs. It contains only tests.
package arch
