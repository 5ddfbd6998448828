// Command summary runs "go test -json" and prints what plain "go test" prints, followed
// by each skipped test with its reason. Plain "go test" does not mention skipped tests.
//
// Usage:
//
//	go run ./test/summary go test -json ./...
//
// If the environment variable LONG_TESTS_FILE names a file, summary writes a line to it for
// each test that harness.Long skipped: the package, a space, and a pattern for go test -run.
package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
)

func main() {
	if err := run(os.Args[1:], os.Getenv("LONG_TESTS_FILE")); err != nil {
		fmt.Fprintln(os.Stderr, "summary:", err)
		os.Exit(1)
	}
}

func run(command []string, longFile string) error {
	if len(command) == 0 {
		return errors.New("usage: summary go test -json [flags] [packages]")
	}
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	var long bytes.Buffer
	err = summarize(events, os.Stdout, &long)
	_ = events.Close() // after a read error, go test must not block on the pipe
	if longFile != "" {
		err = errors.Join(err, os.WriteFile(longFile, long.Bytes(), 0o600))
	}
	return errors.Join(err, cmd.Wait())
}
