// Package debugconfig shows the settings without their secrets.
package debugconfig

import (
	"encoding"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"reflect"
	"regexp"
	"time"

	"consul.internal/configs"
	"consul.internal/internal/client/watch"
	"consul.internal/internal/redact"
)

// hidden is the placeholder shown instead of a secret.
const hidden = "hidden"

// secretFields matches the names of setting, service, check and watch fields that may hold a secret.
var (
	secretFields = regexp.MustCompile(
		`^(.*Token|.*Secret|Key|Keys|Password|Header|Headers|AddHeaders|ResponseHeaders|Body|Args|InitialManagement|AgentRecovery)$`)
	urlStart = regexp.MustCompile(`^[A-Za-z][\w+.-]*://`)
	// matches secrets in strings such as "provider=aws secret_access_key=..."
	secretParts = regexp.MustCompile(`(?i)(\w*(?:secret|token|password|key)\w*\s*=\s*)(?:"(?:[^"\\]|\\.)*"|\S+)`)
)

// Of returns the DebugConfig section of /v1/agent/self, with secrets redacted. Each setting
// is named after its block and field (DNS.NodeTTL becomes DNSNodeTTL). Some also appear under the
// Consul names that tools expect.
func Of(s *configs.Settings, nodeID string) map[string]any {
	out := map[string]any{}
	v := reflect.ValueOf(s).Elem()
	for i := range v.NumField() {
		block := v.Type().Field(i)
		switch {
		case !block.IsExported(), block.Name == "Definitions", block.Name == "Agent", block.Name == "Operations":
			continue // added below under their compatibility names
		}
		if block.Type.Kind() != reflect.Struct {
			out[block.Name] = plain(v.Field(i))
			continue
		}
		for name, value := range fields(v.Field(i)) {
			if block.Name == "ACL" && name == "Tokens" {
				value = hidden
			}
			out[block.Name+name] = value
		}
	}
	a, p := s.Addresses, s.Ports
	if s.Agent.NomadSidecars {
		// Report the HTTP ports as gRPC ports. Nomad schedules sidecars only on agents with a gRPC port, and points the sidecars at
		// that port.
		p.GRPC, p.GRPCTLS = p.HTTP, p.HTTPS
	}
	known := map[string]any{
		"ACLsEnabled": s.ACL.Enabled, "ACLDatacenter": s.Node.PrimaryDatacenter, "ACLInitialManagementToken": hidden,
		"AdvertiseAddrLAN": a.AdvertiseLAN, "AdvertiseAddrWAN": a.AdvertiseWAN, "BindAddr": a.Bind, "ClientAddrs": a.Client,
		"Bootstrap": s.Server.Bootstrap, "BootstrapExpect": s.Server.BootstrapExpect, "CheckUpdateInterval": s.Agent.CheckUpdateInterval,
		"DNSAddrs": append(urls("tcp", a.DNS), urls("udp", a.DNS)...), "DNSPort": p.DNS, "DNSRecursors": s.DNS.Recursion.Upstreams,
		"DataDir": s.Paths.DataDir, "Datacenter": s.Node.Datacenter, "DevMode": s.Dev, "EnableDebug": s.HTTP.EnableDebug,
		"EncryptKey": hidden, "HTTPAddrs": urls("tcp", a.HTTP),
		"HTTPSAddrs": urls("tcp", a.HTTPS), "HTTPPort": p.HTTP, "HTTPSPort": p.HTTPS,
		"GRPCPort": p.GRPC, "GRPCTLSPort": p.GRPCTLS, "LeaveDrainTime": s.Leaving.DrainTime, "LeaveOnTerm": s.Leaving.OnTerminate,
		"SkipLeaveOnInt": s.Leaving.SkipOnInterrupt, "LogLevel": s.Log.Level,
		"NodeID": nodeID, "NodeMeta": s.Node.Meta, "NodeName": s.Node.Name, "PrimaryDatacenter": s.Node.PrimaryDatacenter,
		"RPCAdvertiseAddr": tcpAddr(a.AdvertiseLAN, p.Server),
		"RPCBindAddr":      tcpAddr(a.Bind, p.Server), "RPCHoldTimeout": s.Operations.RPCHoldTimeout,
		"RetryJoinLAN": s.Joining.LAN.RetryJoin, "RetryJoinWAN": s.Joining.WAN.RetryJoin,
		"SerfAdvertiseAddrLAN": tcpAddr(a.AdvertiseLAN, p.SerfLAN), "SerfAdvertiseAddrWAN": tcpAddr(a.AdvertiseWAN, p.SerfWAN),
		"SerfBindAddrLAN": "tcp://" + a.SerfLAN.String(), "SerfBindAddrWAN": "tcp://" + a.SerfWAN.String(),
		"SerfPortLAN": p.SerfLAN, "SerfPortWAN": p.SerfWAN, "ServerMode": s.Server.Enabled, "ServerPort": p.Server,
		"Services": s.Definitions.Services, "Checks": s.Definitions.Checks, "TranslateWANAddrs": s.Node.TranslateWANAddrs,
	}
	maps.Copy(known, olderNames(s))
	known["WorkingDir"], _ = os.Getwd() // lets readers resolve relative paths; empty if the directory was deleted
	known["TLS"] = map[string]any{
		"AutoTLS": s.AutoEncrypt.TLS || s.AutoEncrypt.AllowTLS, "NodeName": s.Node.Name, "ServerMode": s.Server.Enabled,
	}
	var addresses [][]byte // Consul shows IP SANs as lists of numbers
	for _, ip := range s.AutoEncrypt.IPSAN {
		addresses = append(addresses, ip)
	}
	known["AutoEncryptIPSAN"] = addresses
	if file := s.Operations.CA.File; file != nil {
		known["ConnectCAProvider"], known["ConnectCAConfig"] = file.Provider, file.Shown().Config
	}
	for name, value := range known {
		out[name] = plain(reflect.ValueOf(value))
	}
	return out
}

// olderNames returns settings under the names that earlier versions gave them.
func olderNames(s *configs.Settings) map[string]any {
	a, o, soa, lan, wan := &s.Agent, &s.Operations, &s.DNS.SOA, &s.Joining.LAN, &s.Joining.WAN
	return map[string]any{
		"ChecksDiscardOutput": a.Set.DiscardCheckOutput, "ChecksOutputMaxSize": a.CheckOutputMaxSize,
		"ChecksUpdateInterval": a.CheckUpdateInterval,
		"ChecksScriptsLocal":   a.EnableLocalScriptChecks, "ChecksScriptsRemote": a.EnableScriptChecks,
		"DNSAllowStale": true, "DNSNearestFirst": s.DNS.Sort == "near", "DNSRecursionAllow": s.DNS.Recursion.Allow,
		"DNSRecursorTimeout": s.DNS.Recursion.Timeout, "DNSRecursorsRandom": s.DNS.Recursion.Strategy == "random",
		"DNSSOAExpire": soa.Expire, "DNSSOAMinTTL": soa.MinTTL, "DNSSOARefresh": soa.Refresh, "DNSSOARetry": soa.Retry,
		"HTTPAllowAnyChar": false, "HTTPDashboard": s.HTTP.Pages.Dashboard, "HTTPUIDir": s.HTTP.Pages.Dir, "HTTPUIPath": s.HTTP.Pages.Path,
		"JoiningLAN": lan.RetryJoin, "JoiningInterval": lan.RetryInterval, "JoiningMax": lan.RetryMax,
		"JoiningWAN": wan.RetryJoin, "JoiningIntervalWAN": wan.RetryInterval, "JoiningMaxWAN": wan.RetryMax,
		"QueriesDefaultTime": o.DefaultQueryTime, "QueriesMaxTime": o.MaxQueryTime, "QueriesDiscoveryMaxStale": s.HTTP.DiscoveryMaxStale,
		"RaftProtocol": 3, "RaftRPCHoldTimeout": o.RPCHoldTimeout,
		"ServerConfigEntries": o.ConfigEntries, "ServerSessionTTLMin": o.SessionTTLMin,
		"ServerSessionGrace": o.SessionGrace, "ServerRejoinAgeMax": s.Raft.RejoinAgeMax,
	}
}

func tcpAddr(addr netip.Addr, port int) string {
	return "tcp://" + netip.AddrPortFrom(addr, uint16(max(port, 0))).String()
}

func urls(scheme string, addrs []netip.AddrPort) []string {
	out := []string{}
	for _, a := range addrs {
		out = append(out, scheme+"://"+a.String())
	}
	return out
}

// fields returns the exported fields of struct v by name, formatted for display.
func fields(v reflect.Value) map[string]any {
	out := map[string]any{}
	for i := range v.NumField() {
		f := v.Type().Field(i)
		switch {
		case !f.IsExported(), f.Name == "Pos":
		case f.Anonymous && f.Type.Kind() == reflect.Struct:
			maps.Copy(out, fields(v.Field(i)))
		case secretFields.MatchString(f.Name):
			if !v.Field(i).IsZero() {
				out[f.Name] = hidden
			}
		case v.Type() == reflect.TypeFor[watch.URL]() && f.Name == "Path":
			out[f.Name] = redact.Webhook(v.Field(i).String())
		default:
			out[f.Name] = plain(v.Field(i))
		}
	}
	return out
}

// plain converts v for display as JSON. Durations and addresses become strings, and secrets are
// redacted.
func plain(v reflect.Value) any {
	if !v.IsValid() {
		return nil
	}
	switch x := v.Interface().(type) {
	case time.Duration:
		return x.String()
	case netip.Addr:
		if !x.IsValid() {
			return ""
		}
		return x.String()
	case encoding.TextMarshaler:
		text, err := x.MarshalText()
		if err != nil {
			return ""
		}
		return string(text)
	case fmt.Stringer:
		if v.Kind() != reflect.Struct && v.Kind() != reflect.Pointer {
			return x.String()
		}
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if v.IsNil() {
			return nil
		}
		return plain(v.Elem())
	case reflect.Struct:
		return fields(v)
	case reflect.Slice, reflect.Array:
		out := make([]any, v.Len())
		for i := range out {
			out[i] = plain(v.Index(i))
		}
		return out
	case reflect.Map:
		out := map[string]any{}
		for _, k := range v.MapKeys() {
			out[fmt.Sprint(k)] = plain(v.MapIndex(k))
			if secretFields.MatchString(fmt.Sprint(k)) {
				out[fmt.Sprint(k)] = hidden
			}
		}
		return out
	case reflect.String:
		return withoutSecrets(v.String())
	case reflect.Func, reflect.Chan:
		return nil
	}
	return v.Interface()
}

// withoutSecrets redacts the secrets of a URL, or the secret key=value pairs in another text.
func withoutSecrets(text string) string {
	if urlStart.MatchString(text) {
		return redact.URL(text)
	}
	return secretParts.ReplaceAllString(text, "${1}"+hidden)
}
