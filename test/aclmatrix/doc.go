// Package aclmatrix reads tables that list the rights each operation requires, and generates
// ACL rules that grant individual rights. Tests use it to try every operation with each right
// in turn and with none.
package aclmatrix
