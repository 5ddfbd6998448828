package daemon

import (
	"errors"
	"io/fs"
	"net/netip"

	"consul.internal/configs"
	"consul.internal/internal/fault"
	"consul.internal/internal/tlsx"
)

// Check validates s against each of the agent's components and returns all errors found. It may read
// the data directory but never modifies it. New calls Check before writing anything.
func Check(s *configs.Settings) error {
	const id = "00000000-0000-4000-8000-000000000000" // placeholder: the node ID may not exist yet
	agent := agentConfig(s, id)
	errs := []error{checkRole(s), checkPools(s, id), agent.Validate(), checkDNSCertificate(s), wireConfig(s).Validate()}
	if s.Server.Enabled {
		raft := s.Raft
		raft.NodeID = id
		errs = append(errs, raft.Validate())
	}
	if len(s.DNS.Addrs) > 0 {
		errs = append(errs, s.DNS.Validate())
	}
	if s.HTTP.On() {
		errs = append(errs, s.HTTP.Validate())
	}
	return s.Place(errors.Join(errs...))
}

func checkDNSCertificate(s *configs.Settings) error {
	if len(s.Addresses.DNSTLS) > 0 && s.TLS.HTTPS.CertFile == "" && !s.TLS.HTTPS.UseAutoCert {
		return fault.InKey("ports.dns_tls",
			"ports.dns_tls is open but there is no certificate for it: set cert_file and key_file in tls.https or tls.defaults")
	}
	return nil
}

func httpsWarnings(s *configs.Settings) []string {
	if len(s.Addresses.HTTPS) > 0 && s.TLS.HTTPS.CertFile == "" && !s.TLS.HTTPS.UseAutoCert {
		return []string{"ports.https is open but refuses every connection, because it has no certificate: " +
			"set cert_file and key_file in tls.https or tls.defaults, and reload"}
	}
	return nil
}

// CheckFiles runs New's configuration checks for "consul validate". The configuration may be meant
// for another machine, so missing or unreadable certificate files are only warnings.
func CheckFiles(s *configs.Settings) (warnings []string, err error) {
	c := *s
	a, local := &c.Addresses, netip.AddrFrom4([4]byte{127, 0, 0, 1})
	for _, at := range []*netip.Addr{&a.Bind, &a.AdvertiseLAN, &a.AdvertiseWAN} {
		if !at.IsValid() {
			*at = local
		}
	}
	for at, port := range map[*netip.AddrPort]int{&a.SerfLAN: c.Ports.SerfLAN, &a.SerfWAN: c.Ports.SerfWAN} {
		if !at.IsValid() && port > 0 {
			*at = netip.AddrPortFrom(local, uint16(port))
		}
	}
	c.Definitions = configs.Definitions{} // already validated by package configs
	if err := Check(&c); err != nil {
		return nil, err
	}
	_, err = tlsx.New(tlsConfig(&c))
	if err == nil {
		_, err = followedSources(&c, nil)
	}
	missing := errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission)
	err = s.Place(err)
	if missing {
		return append(httpsWarnings(s), err.Error()+configs.CheckedHere), nil
	}
	return httpsWarnings(s), err
}
