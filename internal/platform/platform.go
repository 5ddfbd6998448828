// Package platform lets features that need Linux refuse on other systems. The build tag "portable" makes a build for Linux
// behave like one for those systems, so that their code can be tested.
package platform

import "fmt"

// NeedsLinux returns the error with which a feature refuses to work on other systems. It returns nil on Linux.
func NeedsLinux(feature string) error {
	if linux {
		return nil
	}
	return fmt.Errorf("%s works only on Linux", feature)
}
