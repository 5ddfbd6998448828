//go:build linux

package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"time"
)

// options are the flags.
type options struct {
	current, former string
	settings, loads string
	rounds          int
	length          time.Duration
	finish          bool
	profiles        string
	cache           string
	generator       string
	list            bool

	// The program sets these when it starts itself.
	workDir          string
	prober, sentinel bool
}

func main() {
	var o options
	flag.StringVar(&o.current, "current", "", "the `binary` to judge")
	flag.StringVar(&o.former, "former", "", "an earlier `binary`, which is measured in alternating rounds")
	flag.StringVar(&o.settings, "settings", "", "comma-separated `names` of settings (default all)")
	flag.StringVar(&o.loads, "loads", "", "comma-separated `names` of loads and costs, or all (default the usual ones of each setting)")
	flag.IntVar(&o.rounds, "rounds", 3, "rounds of each load")
	flag.DurationVar(&o.length, "for", 2*time.Second, "length of a load")
	flag.BoolVar(&o.finish, "finish", false, "wait for outstanding requests at the end of a load, instead of cancelling them")
	flag.StringVar(&o.profiles, "profiles", "", "`folder` for the agents' logs, CPU profiles and runtime traces; profiling slows the agents")
	flag.StringVar(&o.cache, "cache", "", "`file` that keeps the catalog's snapshot between runs")
	flag.StringVar(&o.generator, "gen", "scripts/bench-dns/gen.c", "source `file` of the program that saturates DNS")
	flag.BoolVar(&o.list, "list", false, "describe the settings and loads")
	flag.StringVar(&o.workDir, "work-dir", "", "internal: run inside the namespaces, with this `folder`")
	flag.BoolVar(&o.prober, "prober", false, "internal: run as the prober")
	flag.BoolVar(&o.sentinel, "sentinel", false, "internal: run as a sentinel")
	flag.Parse()

	err := run(o)
	if err == nil {
		return
	}
	if !errors.Is(err, errReported) {
		fmt.Fprintln(os.Stderr, "busy:", err)
	}
	os.Exit(1)
}

func run(o options) error {
	switch {
	case o.list:
		describe()
		return nil
	case o.prober:
		return runProber(os.Stdin, os.Stdout)
	case o.sentinel:
		return runSentinel(os.Stdin, os.Stdout)
	case o.current == "":
		return errors.New("name the binary to judge with -current")
	case o.rounds < 1 || o.length <= 0:
		return errors.New("-rounds and -for must be positive")
	case o.workDir == "":
		return runInNamespaces()
	}
	plans, err := choose(o)
	if err != nil {
		return err
	}
	b := &bench{options: o, score: score{shared: os.Getenv("SHARED_MACHINE") == "true"}}
	return b.run(plans)
}

// execute runs a program in dir, and returns its output.
func execute(dir string, args ...string) (string, error) {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%v: %w: %.500s", args, err, out)
	}
	return string(out), nil
}
