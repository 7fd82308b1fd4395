package testenv

import "flag"

// Overlap is for the TestMain of a package whose tests mostly wait. It runs eight parallel tests side by side, unless -parallel is given.
func Overlap() {
	_ = flag.Set("test.parallel", "8") // The value is valid, and the command line is parsed later.
}
