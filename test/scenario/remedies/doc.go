// Package remedies contains the scenarios that provoke a problem, follow the printed advice, and see the problem end.
package remedies
