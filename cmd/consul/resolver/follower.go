package resolver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"consul.internal/configs"
	"consul.internal/dnsserver/routing"
	"consul.internal/internal/sleep"
)

const (
	// The link is one end of a veth pair. Some kernels lack the type dummy, and a bridge without ports loses its carrier when udev
	// gives it a MAC address.
	linkName, peerName = configs.ResolverInterface, configs.ResolverInterface + "-end"
	// linkAddr is the IPv4 dummy address of RFC 7600. systemd-resolved ignores a link that has no address of scope site or global.
	linkAddr = "192.0.0.8/32"

	pollEvery = 250 * time.Millisecond
	// reviewEvery is how often the follower looks for changes that others have made to the link.
	reviewEvery = 10 * time.Second
)

var errNotAsked = errors.New(`the resolver is not on, or does not use systemd-resolved: run "consul resolver on"`)

// follower keeps the link's settings in systemd-resolved in step with the agent's listing. It runs as root. Only routing domains
// come from the agent, and routing.Routes has validated them.
type follower struct {
	*Machine
	request
	listing routing.Listing // the last one that could be read
	reset   *string         // the stamp of routing.ResetFile at the last reset; nil before the first one
}

func (m *Machine) follow(ctx context.Context) error {
	r, ok := m.readRequest(routing.LinkRequest(dataDir))
	if !ok {
		return errNotAsked
	}
	f := &follower{Machine: m, request: r}
	var applied, lastErr string
	var due time.Time
	for pause := time.Duration(0); sleep.For(ctx, pause); {
		stamp := f.stamp(routing.ListingFile(dataDir), routing.ResetFile(dataDir), stubConf)
		if stamp == applied && time.Now().Before(due) {
			continue
		}
		unread := f.readListing()
		err := f.apply(ctx)
		if err == nil {
			err = f.resetFeatures(ctx)
		}
		if pause = pollEvery; err == nil {
			applied, due = stamp, time.Now().Add(reviewEvery)
			_, _ = daemon.SdNotify(false, daemon.SdNotifyReady) // systemd reports a missing message
		} else if lastErr != "" {
			pause = time.Second // the first failure is common, because resolved learns of a new link with a delay
		}
		text := ""
		if err = cmp.Or(err, unread); err != nil && ctx.Err() == nil {
			text = err.Error()
		}
		if text != "" && text != lastErr {
			m.say("Could not update the routes of %s, and will try again: %s", linkName, text)
		}
		lastErr = text
	}
	return nil
}

// stamp returns a text that changes whenever one of the files changes.
func (f *follower) stamp(names ...string) (text string) {
	for _, name := range names {
		if info, err := os.Lstat(f.path(name)); err == nil {
			text += fmt.Sprintln(name, info.ModTime().UnixNano(), info.Size())
		}
	}
	return text
}

// resetFeatures makes systemd-resolved try EDNS and UDP again, if the agent has asked for that. routing.ResetFile has the reasons.
// The first call always resets, because the agent may have asked while no follower ran.
func (f *follower) resetFeatures(ctx context.Context) error {
	asked := f.stamp(routing.ResetFile(dataDir))
	if f.reset != nil && *f.reset == asked {
		return nil
	}
	if _, err := f.Run(ctx, "resolvectl", "reset-server-features"); err != nil {
		return err
	}
	f.reset = &asked
	return nil
}

// readListing reads the agent's listing. It keeps the previous listing if the file is missing or invalid.
func (f *follower) readListing() error {
	l, err := routing.ReadListing(f.path(routing.ListingFile(dataDir)))
	switch {
	case err == nil:
		f.listing = l
	case errors.Is(err, fs.ErrNotExist): // the agent has not started yet
		return nil
	}
	return err
}

// apply creates the link if necessary, and corrects its settings.
// The server is set last, so that it never receives a query for an external name.
func (f *follower) apply(ctx context.Context) error {
	if err := f.ensureLink(ctx); err != nil {
		return err
	}
	present, others, err := f.domains(ctx)
	if err != nil {
		return err
	}
	servers, err := f.setting(ctx, "dns")
	if err != nil {
		return err
	}
	routes, _ := routing.Routes(f.Domain, f.listing, others)
	var commands [][]string
	hasServer := slices.Equal(servers[linkName], []string{f.serverText()})
	if !hasServer {
		for _, name := range []string{"default-route", "llmnr", "mdns", "dnssec", "dnsovertls"} {
			commands = append(commands, []string{name, linkName, "no"})
		}
	}
	if !slices.Equal(present, routes) {
		// resolved counts the old and the new domains together against its limit, so remove the old domains first.
		kept := slices.DeleteFunc(slices.Clone(routes), func(name string) bool { return name != f.Domain && !slices.Contains(present, name) })
		commands = append(commands, setRoutes(kept), setRoutes(routes))
	}
	if !hasServer {
		commands = append(commands, []string{"dns", linkName, f.serverText()})
	}
	if len(commands) == 0 {
		return nil
	}
	for _, args := range commands {
		if _, err := f.Run(ctx, "resolvectl", args...); err != nil {
			return err
		}
	}
	f.say("The link %s sends %d domains to the agent at %s.", linkName, len(routes), f.Server)
	return nil
}

// serverText returns the agent's address as resolvectl prints it.
func (r request) serverText() string {
	if r.Server.Port() == 53 {
		return r.Server.Addr().String()
	}
	return r.Server.String()
}

func setRoutes(routes []string) []string {
	args := []string{"domain", linkName}
	for _, name := range routes {
		args = append(args, "~"+name)
	}
	return args
}

func (f *follower) ensureLink(ctx context.Context) error {
	var commands [][]string
	if link, err := net.InterfaceByName(linkName); err != nil {
		if err := f.addLink(ctx); err != nil {
			return err
		}
	} else if addrs, _ := link.Addrs(); link.Flags&net.FlagRunning != 0 && slices.ContainsFunc(addrs, isLinkAddr) {
		return nil
	}
	for _, name := range []string{peerName, linkName} {
		_, _ = f.Run(ctx, "ip", "link", "set", name, "addrgenmode", "none") // fails if the kernel has no IPv6
		commands = append(commands, []string{"link", "set", name, "arp", "off", "up"})
	}
	if f.Server.Addr().IsLoopback() && f.resolvedBefore(ctx, 252, 3) { // these versions send to loopback only over the link
		commands = append(commands, []string{"address", "replace", f.Server.Addr().String(), "dev", linkName, "scope", "host"})
	}
	for _, args := range append(commands, []string{"address", "replace", linkAddr, "dev", linkName, "scope", "site"}) {
		if _, err := f.Run(ctx, "ip", args...); err != nil {
			return err
		}
	}
	return nil
}

func isLinkAddr(a net.Addr) bool { return a.String() == linkAddr }
