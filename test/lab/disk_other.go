//go:build !linux

package lab

import "os"

func readOnDemand(*os.File) {}
