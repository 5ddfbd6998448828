// Package edge provides the helpers that all HTTP handlers share for parameters, tokens,
// responses, errors and routes. The handlers themselves are in httpapi and its subpackages,
// each of which exports its routes:
//
//	func Routes(b *edge.Base) []edge.Route
package edge
