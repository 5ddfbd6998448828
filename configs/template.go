package configs

import (
	"errors"
	"io"
	"net"
	"regexp"
	"text/template"

	"github.com/hashicorp/go-sockaddr"
	socktemplate "github.com/hashicorp/go-sockaddr/template"
)

// templateMistake returns an error if a go-sockaddr template would fail on every machine. It runs the template with stub functions
// that always return sample addresses, so the result does not depend on this machine.
func templateMistake(text string) error {
	iface := net.Interface{Name: "eth0", Flags: net.FlagUp}
	run := &dryRun{samples: sockaddr.IfAddrs{
		{SockAddr: sockaddr.MustIPv4Addr("10.0.0.5/24"), Interface: iface},
		{SockAddr: sockaddr.MustIPv6Addr("2001:db8::5/64"), Interface: iface},
	}}
	t, err := template.New("address").Funcs(run.funcs()).Parse(text)
	if err != nil {
		return nil // Host.Expand reports syntax errors
	}
	failed, ok := errors.AsType[template.ExecError](t.Execute(io.Discard, run.samples))
	if ok && run.mistake == nil && errors.Unwrap(failed.Err) == nil {
		// No template function failed, so the template itself is wrong, for example in an argument count.
		return failed
	}
	return run.mistake
}

// dryRun provides stubs for the go-sockaddr template functions. The stubs only validate their arguments.
type dryRun struct {
	samples sockaddr.IfAddrs
	mistake error // the first error found
}

func (d *dryRun) funcs() template.FuncMap {
	type list = sockaddr.IfAddrs
	all := func() list { return d.samples }
	one := func() string { return "10.0.0.5" }
	byName := func(pattern string) string {
		try(d, func(list) (*regexp.Regexp, error) { return regexp.Compile(pattern) })
		return one()
	}
	oneArg := func(f func(string, list) (list, error)) any {
		return func(a string, _ list) list { return try(d, func(l list) (list, error) { return f(a, l) }) }
	}
	twoArgs := func(f func(string, string, list) (list, error)) any {
		return func(a, b string, _ list) list { return try(d, func(l list) (list, error) { return f(a, b, l) }) }
	}
	text := func(attr string) string {
		try(d, func(l list) (string, error) { return socktemplate.Attr(attr, l) })
		return one()
	}
	return template.FuncMap{
		"GetAllInterfaces": all, "GetDefaultInterfaces": all, "GetPrivateInterfaces": all, "GetPublicInterfaces": all,
		"GetPrivateIP": one, "GetPrivateIPs": one, "GetPublicIP": one, "GetPublicIPs": one,
		"GetInterfaceIP": byName, "GetInterfaceIPs": byName,
		"sort": oneArg(sockaddr.SortIfBy), "unique": oneArg(sockaddr.UniqueIfAddrsBy),
		"include": twoArgs(sockaddr.IncludeIfs), "exclude": twoArgs(sockaddr.ExcludeIfs), "math": twoArgs(sockaddr.IfAddrsMath),
		"attr":   func(attr string, _ any) string { return text(attr) },
		"join":   func(attr, _ string, _ list) string { return text(attr) },
		"limit":  func(uint, list) list { return d.samples },
		"offset": func(int, list) list { return d.samples },
	}
}

// try runs f on each sample address, and records a mistake only if f fails on all of them. One failure is not enough, because some
// arguments suit only one address family. It returns the samples.
func try[T any](d *dryRun, f func(sockaddr.IfAddrs) (T, error)) sockaddr.IfAddrs {
	var err error
	for _, sample := range d.samples {
		if _, err = f(sockaddr.IfAddrs{sample}); err == nil {
			break
		}
	}
	if d.mistake == nil {
		d.mistake = err
	}
	return d.samples
}
