package configs

import (
	"cmp"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"text/template"

	"consul.internal/dnsserver"
)

// locator resolves the address keys of a configuration.
type locator struct {
	*findings
	f       *file
	host    Host
	all     []Interface        // read on first use
	holders map[netip.Addr]int // the place in all of the interface that has an address
	only    string             // if set, pick considers only the addresses of this interface

	last, chosen chosenAddrs // of the last run, and of this one; see keep
	missing      netip.Addr  // see Addresses.Missing
}

// interfaceAddr pairs a local IP address with the name of its interface.
type interfaceAddr struct {
	iface string
	addr  netip.Addr
}

func (r *locator) interfaces() []Interface {
	if r.all == nil {
		all, err := r.host.Interfaces()
		if err != nil {
			r.network("", "cannot list the network interfaces: %v", err)
		}
		r.all = append([]Interface{}, all...)
	}
	return r.all
}

// holder is like the function of that name, for loops over addresses.
func (r *locator) holder(a netip.Addr) (_ Interface, found bool) {
	all := r.interfaces()
	if r.holders == nil {
		r.holders = map[netip.Addr]int{}
		for at, i := range slices.Backward(all) {
			for _, a := range i.Addrs {
				r.holders[a] = at
			}
		}
	}
	if at, found := r.holders[a.WithZone("")]; found {
		return all[at], true
	}
	return Interface{}, false
}

// local returns this machine's addresses, excluding link-local ones, which require a zone.
func (r *locator) local() (found []interfaceAddr) {
	for _, i := range r.interfaces() {
		for _, a := range i.Addrs {
			if !a.IsLinkLocalUnicast() && !a.IsMulticast() {
				found = append(found, interfaceAddr{i.Name, a})
			}
		}
	}
	return found
}

func choices(list []interfaceAddr) string {
	if len(list) == 0 {
		return "none"
	}
	out := make([]string, len(list))
	for i, n := range list {
		out[i] = n.iface + " " + n.addr.String()
	}
	return strings.Join(out, ", ")
}

// expand evaluates any go-sockaddr templates in text.
func (r *locator) expand(key, text string) string {
	if !isTemplate(text) {
		return strings.TrimSpace(text)
	}
	out, err := r.host.Expand(text)
	found := strings.TrimSpace(out)
	if out = r.withoutShared(found); out == "" && found != "" {
		r.passingf(key, "%s: the template finds only %s, which is in dns_config.shared_addresses; the machine needs an address of its own", key, found)
		return ""
	}
	if out == "" {
		if mistake := templateMistake(text); mistake != nil {
			r.errorf(key, "%s: the template %q cannot work: %v", key, text, mistake)
			return ""
		}
	}
	if _, ran := errors.AsType[template.ExecError](err); ran {
		// A template function failed, such as GetDefaultInterfaces without a default route. The error may be transient.
		r.passingf(key, "%s: %v", key, err)
		return ""
	}
	if err != nil {
		r.errorf(key, "%s: %v", key, err)
		return ""
	}
	if out == "" {
		r.network(key, "%s: the template %q matches no address on this machine; it has %s", key, text, choices(r.local()))
	}
	return out
}

// parseAddr reads an IP address with or without brackets.
func parseAddr(s string) (netip.Addr, error) {
	if inner, ok := strings.CutPrefix(s, "["); ok {
		s = strings.TrimSuffix(inner, "]")
	}
	a, err := netip.ParseAddr(s)
	return a.Unmap(), err
}

// unbraced reports whether text looks like a go-sockaddr template with the braces missing.
func unbraced(text string) bool {
	return (strings.HasPrefix(text, "Get") && !strings.ContainsAny(text, ".:")) || strings.Contains(text, "|")
}

// one parses a setting that takes a single address. It returns the zero Addr if the value is
// empty or invalid.
func (r *locator) one(key string, text *string) netip.Addr {
	if text == nil || *text == "" {
		return netip.Addr{}
	}
	return r.keep(*text, !isTemplate(*text), func() netip.Addr { return r.evaluate(key, *text) })
}

func isTemplate(text string) bool { return strings.Contains(text, "{{") }

// evaluate is like the method "one", but ignores the address that the last run chose.
func (r *locator) evaluate(key, text string) netip.Addr {
	expanded := r.expand(key, text)
	fields := strings.Fields(expanded)
	if isTemplate(text) && len(fields) > 0 {
		if fields = r.identifying(fields); len(fields) == 0 {
			r.passingf(key, "%s: the template finds only %s, which consul has added itself; the machine needs an address of its own", key, expanded)
		}
	}
	switch {
	case unbraced(expanded):
		r.errorf(key, "%s: a template needs braces: {{ %s }}", key, expanded)
		return netip.Addr{}
	case len(fields) == 0:
		return netip.Addr{}
	case len(fields) > 1:
		report := r.errorf
		if isTemplate(text) { // The error may be transient: an interface can briefly have both its old and its new address.
			report = r.passingf
		}
		report(key, "%s: multiple addresses found: %s; choose one", key, strings.Join(fields, ", "))
		return netip.Addr{}
	case strings.HasPrefix(expanded, "unix:"):
		r.errorf(key, "%s cannot be a unix socket: use an IP address", key)
		return netip.Addr{}
	}
	a, err := parseAddr(fields[0])
	if err != nil {
		r.errorf(key, "%s: %q is not an IP address; this machine has %s", key, fields[0], choices(r.local()))
	} else if r.isShared(a) {
		r.errorf(key, "%s: %s is in dns_config.shared_addresses; use an address that only this machine has", key, a)
	}
	return a
}

// identifying filters a template's result.
// It removes the addresses of the product's own interfaces, and any temporary address whose stable counterpart is also in the result.
func (r *locator) identifying(fields []string) []string {
	return slices.DeleteFunc(slices.Clone(fields), func(field string) bool {
		a, _ := parseAddr(field) // evaluate reports an error
		i, _ := r.holder(a)
		stable := i.lasting(a)
		return i.isOurs() || (stable != a && slices.Contains(fields, stable.String()))
	})
}

// many parses a space-separated list of addresses. If sockets is non-nil, Unix socket paths
// are also accepted and are appended to it.
func (r *locator) many(key string, text *string, sockets *[]string) []netip.Addr {
	if text == nil {
		return nil
	}
	var out []netip.Addr
	expanded := r.expand(key, *text)
	if unbraced(expanded) {
		r.errorf(key, "%s: a template needs braces: {{ %s }}", key, expanded)
		return nil
	}
	for f := range strings.FieldsSeq(expanded) {
		if path, ok := strings.CutPrefix(f, "unix://"); ok && sockets != nil {
			*sockets = append(*sockets, path)
			continue
		}
		a, err := parseAddr(f)
		if err != nil {
			r.errorf(key, "%s: %q is not an IP address; this machine has %s", key, f, choices(r.local()))
			continue
		}
		out = append(out, a)
	}
	return out
}

// exists records an error if the address is not assigned to a local interface. Any address in
// 127.0.0.0/8 is accepted.
func (r *locator) exists(key string, a netip.Addr) {
	if !a.IsValid() || a.IsUnspecified() || a.IsLoopback() || a.IsLinkLocalUnicast() {
		return
	}
	if _, found := r.holder(a); found && !a.IsMulticast() {
		return
	}
	r.network(key, "%s: no network interface on this machine has the address %s; it has %s", key, a, choices(r.local()))
}

// listenable warns about non-local listen addresses during "consul validate". At startup the
// check is left to the kernel, which may allow such addresses (ip_nonlocal_bind).
func (r *locator) listenable(key string, addrs []netip.AddrPort) {
	if !r.checkOnly {
		return
	}
	for _, at := range addrs {
		if key != "addresses.dns" || !r.isShared(at.Addr()) {
			r.exists(r.first(key, "client_addr"), at.Addr())
		}
	}
}

// anyAddress is the key prefix under which the "chosen" map stores the result of pick.
// The value "0.0.0.0" itself always resolves to 0.0.0.0.
const anyAddress = "advertised for "

// pick returns the address to advertise if the agent binds to all addresses: the only
// private IPv4 address, or for "::" the only public IPv6 address.
func (r *locator) pick(bind netip.Addr) netip.Addr {
	var found []interfaceAddr
	kind := "private IPv4"
	fits := func(a netip.Addr) bool { return a.Is4() && IsPrivate(a) }
	if bind.Is6() {
		kind = "public IPv6"
		fits = func(a netip.Addr) bool { return a.Is6() && a.IsGlobalUnicast() && !a.IsPrivate() }
	}
	for _, i := range r.interfaces() {
		for _, a := range r.own(i) {
			if fits(a) && (r.only == "" || i.Name == r.only) {
				found = append(found, interfaceAddr{i.Name, a})
			}
		}
	}
	switch len(found) {
	case 0:
		r.network("bind_addr",
			"No %s address found to advertise. Set bind_addr or advertise_addr to one of this machine's addresses: %s",
			kind, choices(r.local()))
	case 1:
		return found[0].addr
	default:
		r.network("bind_addr",
			"Multiple %s addresses found. Please configure one with 'bind' and/or 'advertise' (keys bind_addr, "+
				"advertise_addr): %s", kind, choices(found))
	}
	return netip.Addr{}
}

func (r *locator) addresses(p Ports) Addresses {
	f := r.f
	var a Addresses
	a.Bind = r.one("bind_addr", f.BindAddr)
	if f.BindAddr != nil && *f.BindAddr == "" {
		r.errorf("bind_addr", "bind_addr cannot be empty")
	}
	r.exists("bind_addr", a.Bind)
	a.Client = r.many("client_addr", f.ClientAddr, nil)

	a.AdvertiseLAN = r.advertise("advertise_addr", f.AdvertiseAddr)
	a.AdvertiseLANIPv4 = r.advertise("advertise_addr_ipv4", f.AdvertiseAddrIPv4)
	a.AdvertiseLANIPv6 = r.advertise("advertise_addr_ipv6", f.AdvertiseAddrIPv6)
	a.AdvertiseWAN, a.ReachWAN = r.advertiseWAN(p.Server)
	a.AdvertiseWANIPv4 = r.advertise("advertise_addr_wan_ipv4", f.AdvertiseWANIPv4)
	a.AdvertiseWANIPv6 = r.advertise("advertise_addr_wan_ipv6", f.AdvertiseWANIPv6)
	if a.Bind.IsValid() && !named4or6(f.AdvertiseAddr) {
		switch {
		case a.AdvertiseLANIPv4.IsValid() && a.Bind.IsUnspecified():
			a.AdvertiseLAN = a.AdvertiseLANIPv4
		case a.AdvertiseLANIPv6.IsValid() && a.Bind.IsUnspecified():
			a.AdvertiseLAN = a.AdvertiseLANIPv6
		case a.Bind.IsUnspecified():
			a.AdvertiseLAN = r.keep(anyAddress+a.Bind.String(), false, func() netip.Addr { return r.pick(a.Bind) })
		default:
			a.AdvertiseLAN = a.Bind
		}
	}
	family(a.AdvertiseLAN, &a.AdvertiseLANIPv4, &a.AdvertiseLANIPv6)
	wanName := a.ReachWAN != "" && !a.AdvertiseWAN.IsValid()
	if (!a.AdvertiseWAN.IsValid() && !named4or6(f.AdvertiseWAN)) || wanName {
		a.AdvertiseWAN = a.AdvertiseLAN
	}
	if wanName {
		a.NameWAN, _, _ = net.SplitHostPort(a.ReachWAN)
	} else {
		family(a.AdvertiseWAN, &a.AdvertiseWANIPv4, &a.AdvertiseWANIPv6)
	}

	a.SerfLAN = r.serf("serf_lan", f.SerfLAN, a.Bind, p.SerfLAN)
	a.SerfWAN = r.serf("serf_wan", f.SerfWAN, a.Bind, p.SerfWAN)
	a.DNS = withPort(r.orClient("addresses.dns", f.Addresses.DNS, a.Client, nil), p.DNS)
	a.addMachinePort(value(f.DataDir))
	a.DNSTLS = withPort(r.orClient("addresses.dns", f.Addresses.DNS, a.Client, nil), p.DNSTLS)
	a.HTTP = withPort(r.orClient("addresses.http", f.Addresses.HTTP, a.Client, &a.HTTPSockets), p.HTTP)
	if p.HTTP <= 0 {
		a.HTTPSockets = nil
	}
	var unserved []string
	a.HTTPS = withPort(r.orClient("addresses.https", f.Addresses.HTTPS, a.Client, &unserved), p.HTTPS)
	for _, path := range unserved {
		r.warnf("addresses.https",
			"addresses.https: the socket %s is not opened, because HTTPS needs an IP address: move it to addresses.http", path)
	}
	r.listenable("addresses.dns", slices.Concat(a.DNS, a.DNSTLS))
	r.listenable("addresses.http", a.HTTP)
	r.listenable("addresses.https", a.HTTPS)
	r.steered(&a, p)
	r.orClient("addresses.grpc", f.Addresses.GRPC, nil, &[]string{})
	r.orClient("addresses.grpc_tls", f.Addresses.GRPCTLS, nil, &[]string{})
	a.SocketUser, a.SocketGroup, a.SocketMode = value(f.UnixSockets.User), value(f.UnixSockets.Group), value(f.UnixSockets.Mode)
	a.chosen, a.missing = r.chosen, r.missing
	return a
}

func named4or6(text *string) bool { return text != nil && *text != "" }

// family uses the given address as the default for *v4 or *v6, depending on its family.
func family(a netip.Addr, v4, v6 *netip.Addr) {
	switch {
	case a.Is4() && !v4.IsValid():
		*v4 = a
	case a.Is6() && !v6.IsValid():
		*v6 = a
	}
}

func (r *locator) advertise(key string, text *string) netip.Addr {
	a := r.one(key, text)
	if !a.IsValid() {
		return a
	}
	switch {
	case a.IsUnspecified():
		r.errorf(key, "Advertise address cannot be 0.0.0.0, :: or [::]")
	case strings.HasSuffix(key, "_ipv4") && !a.Is4():
		r.errorf(key, "%s must be an IPv4 address, not %s", key, a)
	case strings.HasSuffix(key, "_ipv6") && !a.Is6():
		r.errorf(key, "%s must be an IPv6 address, not %s", key, a)
	}
	return a
}

func (r *locator) serf(key string, text *string, bind netip.Addr, port int) netip.AddrPort {
	a := r.one(key, text)
	r.exists(key, a)
	if !a.IsValid() {
		a = bind
	}
	if port <= 0 || !a.IsValid() {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(a, uint16(port))
}

// orClient parses a key of the addresses block, falling back to client_addr if it is unset.
func (r *locator) orClient(key string, text *string, client []netip.Addr, sockets *[]string) []netip.Addr {
	if text == nil || *text == "" {
		return client
	}
	return r.many(key, text, sockets)
}

func withPort(addrs []netip.Addr, port int) []netip.AddrPort {
	if port <= 0 || port > 65535 {
		return nil
	}
	out := make([]netip.AddrPort, len(addrs))
	for i, a := range addrs {
		out[i] = netip.AddrPortFrom(a, uint16(port))
	}
	return out
}

// distinct records an error if two listeners would bind the same address and port. A wildcard
// address conflicts with every other address on the same port.
func (r *locator) distinct(a *Addresses, server bool, p Ports) {
	type use struct {
		who string
		at  netip.AddrPort
	}
	var seen []use
	add := func(who string, at netip.AddrPort) {
		if !at.IsValid() || at.Port() == 0 {
			return
		}
		for _, u := range seen {
			same := u.at.Addr() == at.Addr() || u.at.Addr().IsUnspecified() || at.Addr().IsUnspecified()
			if same && u.at.Port() == at.Port() {
				r.errorf(r.first(portKey(who), portKey(u.who)), "%s address %s already configured for %s", who, at, u.who)
				return
			}
		}
		seen = append(seen, use{who, at})
	}
	for _, at := range a.DNS {
		add("DNS", at)
	}
	for _, at := range a.DNSTLS {
		add("DNS TLS", at)
	}
	for _, at := range a.HTTP {
		add("HTTP", at)
	}
	for _, at := range a.HTTPS {
		add("HTTPS", at)
	}
	for _, at := range a.Steered {
		add("HTTP steered", at)
	}
	if server && p.Server > 0 && p.Server <= 65535 && a.Bind.IsValid() {
		add("Server", netip.AddrPortFrom(a.Bind, uint16(p.Server)))
	}
	add("Serf LAN", a.SerfLAN)
	if server {
		add("Serf WAN", a.SerfWAN)
	}
}

func portKey(who string) string {
	return "ports." + strings.ReplaceAll(strings.ToLower(who), " ", "_")
}

// tagged returns the node's advertised addresses, keyed by tag (such as "lan" or "wan_ipv4").
func (a *Addresses) tagged() map[string]string {
	tagged := map[string]string{"lan": a.AdvertiseLAN.String(), "wan": cmp.Or(a.NameWAN, a.AdvertiseWAN.String())}
	for tag, addr := range map[string]netip.Addr{
		"lan_ipv4": a.AdvertiseLANIPv4, "lan_ipv6": a.AdvertiseLANIPv6,
		"wan_ipv4": a.AdvertiseWANIPv4, "wan_ipv6": a.AdvertiseWANIPv6,
	} {
		if addr.IsValid() {
			tagged[tag] = addr.String()
		}
	}
	for _, x := range []struct {
		base string
		addr netip.Addr
	}{{"lan", a.AdvertiseLAN}, {"wan", a.AdvertiseWAN}} {
		family := x.base + "_ipv6"
		if x.addr.Is4() {
			family = x.base + "_ipv4"
		}
		if _, given := tagged[family]; !given && (x.base == "lan" || a.NameWAN == "") {
			tagged[family] = x.addr.String()
		}
	}
	return tagged
}

type addressesFile struct {
	DNS     *string `hcl:"dns" doc:"DNS listen addresses"`
	HTTP    *string `hcl:"http" doc:"HTTP listen addresses; use unix:///path for a Unix socket"`
	HTTPS   *string `hcl:"https" doc:"HTTPS listen addresses"`
	Steered *string `hcl:"http_steered" doc:"listen addresses of the steered port; by default those of HTTP, or of HTTPS if HTTP is off"`
	GRPC    *string `hcl:"grpc" later:"mesh" doc:"gRPC listen addresses"`
	GRPCTLS *string `hcl:"grpc_tls" later:"mesh" doc:"listen addresses for gRPC over TLS"`
	RPC     *string `hcl:"rpc" later:"never" doc:"legacy CLI RPC listener"`
}

type portsFile struct {
	DNS            *int `hcl:"dns" doc:"DNS over UDP and TCP"`
	DNSTLS         *int `hcl:"dns_tls" doc:"DNS over TLS; disabled unless set (the standard port is 853)"`
	HTTP           *int `hcl:"http" doc:"HTTP"`
	HTTPS          *int `hcl:"https" doc:"HTTPS"`
	HTTPSteered    *int `hcl:"http_steered" doc:"HTTP for proxies and templates, whose discovery reads follow drains, splits and failover; disabled unless set"`
	GRPC           *int `hcl:"grpc" later:"mesh" doc:"gRPC; the port is reported but not opened"`
	GRPCTLS        *int `hcl:"grpc_tls" later:"mesh" doc:"gRPC over TLS; the port is reported but not opened"`
	SerfLAN        *int `hcl:"serf_lan" doc:"LAN gossip"`
	SerfWAN        *int `hcl:"serf_wan" doc:"WAN gossip; -1 disables it"`
	Server         *int `hcl:"server" doc:"server RPC and raft"`
	RPC            *int `hcl:"rpc" later:"never" doc:"legacy CLI RPC listener"`
	ProxyMinPort   *int `hcl:"proxy_min_port" later:"never" doc:"first port for legacy managed proxies"`
	ProxyMaxPort   *int `hcl:"proxy_max_port" later:"never" doc:"last port for legacy managed proxies"`
	SidecarMinPort *int `hcl:"sidecar_min_port" doc:"first port for sidecars"`
	SidecarMaxPort *int `hcl:"sidecar_max_port" doc:"last port for sidecars"`
	ExposeMinPort  *int `hcl:"expose_min_port" doc:"first port for exposed checks"`
	ExposeMaxPort  *int `hcl:"expose_max_port" doc:"last port for exposed checks"`
}

type unixSocketFile struct {
	User  *string `hcl:"user" doc:"owner, as a user name or numeric ID"`
	Group *string `hcl:"group" doc:"group, as a name or numeric ID"`
	Mode  *string `hcl:"mode" doc:"permissions in octal, such as 0700"`
}

// Addresses holds the agent's listen and advertise addresses, with templates expanded.
type Addresses struct {
	Bind             netip.Addr
	Client           []netip.Addr
	AdvertiseLAN     netip.Addr
	AdvertiseLANIPv4 netip.Addr // zero if there is none
	AdvertiseLANIPv6 netip.Addr
	AdvertiseWAN     netip.Addr
	AdvertiseWANIPv4 netip.Addr
	AdvertiseWANIPv6 netip.Addr
	ReachWAN         string         // "host:port" of the server port, if advertise_addr_wan has a port or a host name
	NameWAN          string         // the host name in advertise_addr_wan, if any; AdvertiseWAN then equals AdvertiseLAN
	SerfLAN          netip.AddrPort // bind address for LAN gossip
	SerfWAN          netip.AddrPort // zero if WAN gossip is disabled
	DNS              []netip.AddrPort
	HTTP             []netip.AddrPort
	DNSTLS           []netip.AddrPort
	HTTPSockets      []string // paths of unix sockets
	HTTPS            []netip.AddrPort
	Steered          []netip.AddrPort
	SteeredSockets   []string
	SocketUser       string
	SocketGroup      string
	SocketMode       string // octal

	chosen  chosenAddrs
	missing netip.Addr

	machinePort dnsserver.MachinePort
}

// Ports holds the agent's port numbers. A port of -1 disables the listener.
type Ports struct {
	DNS     int
	DNSTLS  int // 0 also disables DNS over TLS
	HTTP    int
	HTTPS   int
	GRPC    int
	GRPCTLS int
	SerfLAN int
	SerfWAN int
	Server  int

	HTTPSteered int // 0 also disables the steered port
}

func (r *resolver) ports(server bool) Ports {
	f := r.f.Ports
	p := Ports{
		DNS: value(f.DNS), DNSTLS: value(f.DNSTLS), HTTP: value(f.HTTP), HTTPSteered: value(f.HTTPSteered),
		HTTPS: value(f.HTTPS), GRPC: value(f.GRPC), GRPCTLS: value(f.GRPCTLS),
		SerfLAN: value(f.SerfLAN), SerfWAN: value(f.SerfWAN), Server: value(f.Server),
	}
	for _, one := range []struct {
		key    string
		port   int
		needed bool
	}{
		{"dns", p.DNS, false},
		{"dns_tls", p.DNSTLS, false},
		{"http", p.HTTP, false},
		{"https", p.HTTPS, false},
		{"http_steered", p.HTTPSteered, false},
		{"grpc", p.GRPC, false},
		{"grpc_tls", p.GRPCTLS, false},
		{"serf_lan", p.SerfLAN, true},
		{"serf_wan", p.SerfWAN, false},
		{"server", p.Server, server},
		{"sidecar_min_port", value(f.SidecarMinPort), false},
		{"sidecar_max_port", value(f.SidecarMaxPort), false},
		{"expose_min_port", value(f.ExposeMinPort), false},
		{"expose_max_port", value(f.ExposeMaxPort), false},
	} {
		key := "ports." + one.key
		switch {
		case one.port < -1 || one.port > 65535:
			r.errorf(key, "%s: %d is not a port number; use 1 to 65535, or -1 to turn it off", key, one.port)
		case one.needed && one.port <= 0:
			r.errorf(key, "%s cannot be turned off: use a port from 1 to 65535", key)
		}
	}
	return p
}

func texts(addrs []netip.AddrPort) []string {
	out := make([]string, len(addrs))
	for i, a := range addrs {
		out[i] = a.String()
	}
	return out
}
