// Package fields finds the parts of a JSON document, such as the body of a request, that its handler would drop.
//
// A Go struct describes the body, as it does for encoding/json. Each object in it is a Place, whose Rule says what happens to an
// unknown field. An object inherits the rule of its parent, unless its field has one of these tags:
//
//	unknown:"warn"     the rule Warn, for this object and those inside it
//	unknown:"refuse"   the rule Refuse
//	keys:"snake"       names may also be in snake case, here and inside
//
// A field that the handler does not read has one of the types Ignored, Unused and Default. To add such a field to a type of the
// model, embed that type in a struct.
package fields
