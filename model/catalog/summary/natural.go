package summary

import "consul.internal/model/catalog"

// Natural returns a key that sorts names as people expect: without regard to case, and host-2 before host-10.
func Natural(name string) string {
	name = catalog.Fold(name)
	key, digits := make([]byte, 0, len(name)+4), 0
	for i := 0; i <= len(name); i++ {
		if i < len(name) && '0' <= name[i] && name[i] <= '9' {
			digits++
			continue
		}
		for digits > 1 && name[i-digits] == '0' {
			digits--
		}
		if digits > 0 { // prefix the digit count, so that shorter numbers sort first
			key = append(append(key, '0', byte(min(digits, 255))), name[i-digits:i]...)
		}
		if digits = 0; i < len(name) {
			key = append(key, name[i])
		}
	}
	return string(key)
}
