package lab

import (
	"flag"
	"os"
	"runtime"
	"runtime/debug"
	"testing"
)

// Main runs a package of scenarios with less CPU time than Go's defaults need.
//
// Agents in fake time make much garbage and have a small heap. They also have little to do at each instant, so a second thread mostly
// wakes up and sleeps again. The short forms therefore use one thread, unless GOMAXPROCS is set, as it is by "make stress".
func Main(m *testing.M) {
	flag.Parse()
	debug.SetGCPercent(400)
	if testing.Short() && os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(1)
	}
	m.Run()
}
