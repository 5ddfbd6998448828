// Command summary runs "go test -json" and prints what plain "go test" prints, followed
// by each skipped test with its reason. Plain "go test" does not mention skipped tests.
//
// Usage:
//
//	go run ./test/summary go test -json ./...
package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "summary:", err)
		os.Exit(1)
	}
}

func run(command []string) error {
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
	err = summarize(events, os.Stdout)
	_ = events.Close() // after a read error, go test must not block on the pipe
	return errors.Join(err, cmd.Wait())
}
