package harness

import "reflect"

// Fill gives each exported field of the struct v that is zero its value in defaults, and returns v.
func Fill[T any](v, defaults *T) *T {
	to, from := reflect.ValueOf(v).Elem(), reflect.ValueOf(defaults).Elem()
	for i := range to.NumField() {
		if f := to.Field(i); f.CanSet() && f.IsZero() {
			f.Set(from.Field(i))
		}
	}
	return v
}
