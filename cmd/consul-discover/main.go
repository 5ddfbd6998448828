// Command consul-discover prints the addresses of the cloud instances that match a query such as
// "provider=aws tag_key=role tag_value=consul". Agents run it to resolve such retry_join entries.
//
// It is a separate module because the providers' libraries are larger than the agent itself.
package main

import (
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"strings"

	discover "github.com/hashicorp/go-discover"
	"github.com/hashicorp/go-discover/provider/k8s"
)

const usage = `Usage: echo 'provider=NAME KEY=VALUE ...' | consul-discover [-v]

Prints the addresses of the machines that the string selects, one on each line.
The string comes on standard input, because it may contain secrets. -v prints the
provider's log, which may contain them too.

`

// maxInput is the maximum query size in bytes. It leaves room for an embedded certificate.
const maxInput = 1 << 20

func main() { os.Exit(run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr)) }

func run(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	d := &discover.Discover{Providers: maps.Clone(discover.Providers)}
	d.Providers["k8s"] = &k8s.Provider{}
	logs := io.Discard
	switch strings.Join(args, " ") {
	case "":
	case "-v":
		logs = stderr
	case "-h", "-help", "--help":
		fmt.Fprint(stdout, usage, d.Help())
		return 0
	default:
		fmt.Fprint(stderr, usage)
		return 2
	}
	log.SetOutput(logs) // some providers use the standard logger
	text, err := io.ReadAll(io.LimitReader(stdin, maxInput))
	if err != nil {
		fmt.Fprintln(stderr, "could not read standard input:", err)
		return 1
	}
	addrs, err := d.Addrs(strings.TrimSpace(string(text)), log.Default())
	if err != nil {
		fmt.Fprintln(stderr, err)
		return 1
	}
	for _, a := range addrs {
		fmt.Fprintln(stdout, a)
	}
	return 0
}
