package containers

import (
	"fmt"
	"net/netip"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"consul.internal/agent"
	"consul.internal/checks"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

func testConfig() Config {
	return Config{Enabled: true, Socket: "/run/engine.sock", NodeName: "n", Address: netip.MustParseAddr("10.0.0.1")}
}

// fixture is a container with the variables of its image.
type fixture struct {
	container
	image variables
}

// run returns a running container "c". Each word is NAME=VALUE for a label. With the prefix e: it is a variable, and with i:
// before that it comes from the image. p:[IP:]HOST:PORT/PROTOCOL publishes a port, x:PORT/PROTOCOL exposes one, and "host" chooses
// the host's network. The prefix SERVICE_ is added to the names.
func run(words ...string) *fixture {
	c := &fixture{container: container{ID: "id-c", Name: "/c", Image: "sha256:1"}}
	c.State.Running, c.Config.Image = true, "registry.example:5000/team/redis:7"
	c.Config.Labels, c.image.Labels = map[string]string{}, map[string]string{}
	c.Config.ExposedPorts, c.NetworkSettings.Ports = map[string]any{}, map[string][]binding{}
	c.NetworkSettings.Networks = map[string]struct{ IPAddress, GlobalIPv6Address string }{
		"app": {IPAddress: "10.88.0.2"}, "six": {GlobalIPv6Address: "fd00::2"}, "none": {},
	}
	for _, word := range words {
		word, inImage := strings.CutPrefix(word, "i:")
		to := []*variables{&c.Config.variables}
		if inImage {
			to = append(to, &c.image)
		}
		switch kind, rest, _ := strings.Cut(word, ":"); kind {
		case "host":
			c.HostConfig.NetworkMode = "host"
		case "swarm":
			c.Config.Labels["com.docker.swarm.task.id"] = "1"
		case "x":
			c.Config.ExposedPorts[rest], c.NetworkSettings.Ports[rest] = nil, nil
		case "p":
			parts := append([]string{"", ""}, strings.Split(rest, ":")...)
			n := len(parts)
			b := binding{strings.Join(parts[min(2, n-2):n-2], ":"), parts[n-2]}
			c.NetworkSettings.Ports[parts[n-1]] = append(c.NetworkSettings.Ports[parts[n-1]], b)
		case "e":
			for _, v := range to {
				v.Env = append(v.Env, prefix+rest)
			}
		default:
			name, value, _ := strings.Cut(word, "=")
			for _, v := range to {
				v.Labels[prefix+name] = value
			}
		}
	}
	return c
}

// show returns what matters of instances, in one line.
func show(all []*agent.ContainerInstance) string {
	var out []string
	for _, in := range all {
		s := in.Service
		text := fmt.Sprintf("%s %s %s:%d", s.ID, s.Name, s.Address, s.Port)
		if s.Tags != nil {
			text += fmt.Sprintf(" %q", s.Tags)
		}
		if s.Meta != nil {
			text += fmt.Sprint(" ", s.Meta)
		}
		for _, d := range s.Checks {
			text += " " + strings.Join(strings.Fields(fmt.Sprintln(d.Kind(), d.Method, d.HTTP+d.TCP+d.GRPC, d.Interval+d.TTL, d.Timeout, d.Status)), " ")
			if d.TLSSkipVerify && d.GRPCUseTLS {
				text += " insecure TLS"
			}
		}
		out = append(out, text)
	}
	return strings.Join(out, "; ")
}

const web = "NAME=web p:8080:80/tcp "

// examples are containers with their instances and a part of their problem. "secret" must never be shown.
var examples = []struct{ words, want, problem string }{
	{web, "n:c:80 web :8080", ""},
	{"p:8080:80/tcp TAGS=a", "", ""},
	{`e:NAME=db e:ID=one e:TAGS=a,,b\,c,d\ p:1:80/tcp x:81/tcp`, `one db :1 ["a" "b,c" "d\\"]`, ""},
	{web + "e:NAME=other REGION=us 80_Rack=7 e:PASSWORD=secret e:81_KEY=secret", "n:c:80 web :8080 map[rack:7 region:us]", ""},
	{web + "p:53:53/udp ID=x", "x:53:udp web-53 :53; x:80 web-80 :8080", ""},
	{web + "p:1:443/tcp 443_NAME=tls 443_ID=t 443_TAGS=b TAGS=a", `t tls :1 ["b"]; n:c:80 web-80 :8080 ["a"]`, ""},
	{"53_NAME=dns 53_ID=d p:53:53/udp p:53:53/tcp p:1:80/tcp", "d dns :53; d:udp dns :53", ""},
	{web + "IGNORE=yes", "", ""},
	{web + "IGNORE=false p:1:81/tcp 81_IGNORE=1 82_IGNORE=1", "n:c:80 web-80 :8080", ""},
	{web + "IGNORE=true p:1:81/tcp 80_IGNORE=false", "n:c:80 web-80 :8080", ""},
	{web + "IGNORE=true 80_IGNORE=", "n:c:80 web :8080", ""},
	{web + "i:IGNORE=true 80_IGNORE=0", "n:c:80 web :8080", ""},
	{web + "IGNORE=true i:80_IGNORE=false", "", ""},

	{"NAME=web p::::2:80/tcp", "", "IP family in which the node has no address"},
	{"+six NAME=web p:0.0.0.0:2:80/tcp", "", "IP family in which the node has no address"},
	{"+six NAME=web p:0.0.0.0:1:80/tcp p::::2:80/tcp", "n:c:80 web :2", ""},
	{"+dual NAME=web p::::2:80/tcp CHECK_TCP=1", "n:c:80 web fd00::1:2 tcp [fd00::1]:2 10s 0s", ""},
	{"+dual NAME=web p:0.0.0.0:1:80/tcp", "n:c:80 web 10.0.0.1:1", ""},
	{"+dual NAME=web p:0.0.0.0:1:80/tcp p::::2:80/tcp", "n:c:80 web 10.0.0.1:1", ""},
	{"+dual NAME=web p:0.0.0.0:1:80/tcp p::::1:80/tcp", "n:c:80 web :1", ""},
	{"+dual NAME=web p:1:80/tcp", "n:c:80 web :1", ""},

	{"NAME=web in p:1:80/tcp", "n:c:80 web :1", ""},
	{"NAME=web x:80/tcp in p:1:80/tcp p:2:81/tcp", "n:c:80 web :1", ""},
	{"81_NAME=web in p:1:80/tcp p:2:81/tcp", "n:c:81 web :2", ""},
	{"NAME=web x:82/tcp in p:1:80/tcp", "", "publish one on the container owner"},
	{"82_NAME=web in p:1:80/tcp", "", "publish port 82 on the container owner"},
	{"80_NAME=web NETWORK=app in x:81/tcp", "n:c:80 web 10.88.0.2:80", ""},
	{"+network NAME=web in x:81/tcp", "n:c:81 web 10.88.0.2:81", ""},
	{"80_NAME=web CHECK_TCP=1 in host", "n:c:80 web :80", "may be another program's"},
	{"+unnamed TAGS=a in p:1:80/tcp", "", ""},
	{"swarm NAME=web x:80/tcp", "", "publish one with mode=host"},
	{"swarm 80_NAME=web", "", "publish port 80 with mode=host"},

	{"NAME=web p:10.0.9.9:1:80/tcp", "n:c:80 web 10.0.9.9:1", ""},
	{"NAME=web p::::2:80/tcp p:0.0.0.0:1:80/tcp p:127.0.0.1:3:80/tcp", "n:c:80 web :1", ""},
	{"NAME=web p:127.0.0.1:1:80/tcp", "", "only on loopback"},
	{"NAME=web x:80/tcp", "", "it has no port"},
	{"NAME=web NETWORK=app x:80/tcp CHECK_TCP=true", "n:c:80 web 10.88.0.2:80 tcp 10.88.0.2:80 10s 0s", ""},
	{"81_NAME=web NETWORK=six CHECK_HTTP=/", "n:c:81 web fd00::2:81 http GET http://[fd00::2]:81/ 10s 0s", ""},
	{web + "NETWORK=other", "", `not in the network "other"`},
	{web + "NETWORK=none", "", "no address in the network"},
	{web + "80_NETWORK=app", "n:c:80 web :8080", "use SERVICE_NETWORK"},
	{"host 80_NAME=web CHECK_TTL=5s", "n:c:80 web :80 ttl 5s 0s", ""},
	{"host NAME=web i:x:8500/tcp i:CHECK_HTTP=/v1/kv/a", "n:c:8500 web :8500", "may be another program's"},

	{"i:NAME=db i:e:80_NAME=db p:1:80/tcp", "", "only its image gives it a name"},
	{"e:NAME=web i:name=db i:80_NAME=db i:ID=db i:TAGS=v1 p:1:80/tcp", `n:c:80 web :1 ["v1"]`, ""},
	{"i:NAME=db e:NAME=db p:1:80/tcp", "n:c:80 db :1", ""},
	{"+image_names i:NAME=db i:ID=x p:1:80/tcp", "x db :1", ""},
	{"+unnamed i:NAME=db p:1:80/tcp", "n:c:80 redis :1", ""},
	{"+unnamed x:80/tcp", "", ""},
	{"+network NAME=web x:80/tcp", "n:c:80 web 10.88.0.2:80", ""},

	{"NAME=a_b p:1:80/tcp", "", `name "a_b" is not valid`},
	{"NAME=Consul p:1:80/tcp", "", "belong to the servers"},
	{web + "ID=consul", "", "belong to the servers"},
	{web + "ID=a\x1b", "", "control character"},
	{web + "TAGS=" + strings.Repeat("a,", maxTags+1), "", "more than 64 tags"},
	{web + "e:TAGS=" + strings.Repeat("secret", maxValue), "", "shorten them"},
	{web + "99999_NAME=x 0_NAME=x", "n:c:80 web :8080", `"SERVICE_99999_NAME" has an invalid port`},
	{web + "81_NAME=x", "n:c:80 web :8080", "publish port 81"},
	{web + "CONSUL-FOLLOWED=current A.B=c KIND=connect-proxy", "n:c:80 web :8080 map[kind:connect-proxy]", "not valid metadata"},

	{web + "CHECK_HTTPS=/h?a=b CHECK_HTTPS_METHOD=HEAD 80_CHECK_INTERVAL=5s CHECK_TIMEOUT=1s CHECK_INITIAL_STATUS=passing",
		"n:c:80 web :8080 http HEAD https://10.0.0.1:8080/h?a=b 5s 1s passing", ""},
	{web + "CHECK_GRPC=true CHECK_GRPC_USE_TLS=true CHECK_TLS_SKIP_VERIFY=true", "n:c:80 web :8080 grpc 10.0.0.1:8080 10s 0s insecure TLS", ""},
	{web + "CHECK_TCP=other.example:22 CHECK_INTERVAL=1ns CHECK_TIMEOUT=9h", "n:c:80 web :8080 tcp 10.0.0.1:8080 1s 1m0s", "raised to 1s"},
	{web + "CHECK_HTTP=//other.example/", "n:c:80 web :8080 http GET http://10.0.0.1:8080//other.example/ 10s 0s", ""},
	{web + "e:CHECK_HTTP=@secret.example/", "", "must be a path"},
	{web + "e:CHECK_HTTP=/secret%zz", "", "invalid escape"},
	{web + "CHECK_HTTP=/ e:CHECK_HTTP_METHOD=secret", "", "GET or HEAD"},
	{web + "CHECK_TCP=1 e:CHECK_INTERVAL=secret", "", "must be a duration"},
	{web + "CHECK_TTL=-1s", "", "must be a duration"},
	{web + "CHECK_TCP=1 e:CHECK_INITIAL_STATUS=secret", "", "passing, warning or critical"},
	{web + "e:CHECK_SCRIPT=secret", "n:c:80 web :8080", "cannot define scripts"},
	{web + "CHECK_DEREGISTER_AFTER=1m CHECK_INTERVAL=1s CHECK_A=1 CHECK_B=1", "n:c:80 web :8080", `AFTER" has no effect`},
	{"NAME=dns p:53:53/udp CHECK_TCP=1", "n:c:53:udp dns :53", "they use TCP"},
}

// share puts c into the network of another container, as Docker shows that.
func (c *fixture) share(other string) {
	c.HostConfig.NetworkMode, c.NetworkSettings.Networks, c.NetworkSettings.Ports = "container:"+other, nil, nil
}

// read returns the instances of a container, as run describes it. A first word with + changes the configuration. The words after
// "in" describe the container whose network it uses.
func read(words string) ([]*agent.ContainerInstance, error) {
	cfg := testConfig()
	cfg.ImageNames, cfg.Unnamed = strings.HasPrefix(words, "+image_names"), strings.HasPrefix(words, "+unnamed")
	if strings.HasPrefix(words, "+network") {
		cfg.Network = "app"
	}
	if strings.HasPrefix(words, "+dual") {
		cfg.OtherAddress = netip.MustParseAddr("fd00::1")
	}
	if strings.HasPrefix(words, "+six") {
		cfg.Address = netip.MustParseAddr("fd00::1")
	}
	if strings.HasPrefix(words, "+") {
		_, words, _ = strings.Cut(words, " ")
	}
	words, ownerWords, shared := strings.Cut(words, " in ")
	c := run(strings.Fields(words)...)
	c.origin.image = newImage(c.Image, c.image)
	if shared {
		owner := run(strings.Fields(ownerWords)...)
		owner.Name, c.owners = "/owner", []*container{&owner.container}
		c.share(owner.ID)
	}
	return instances(&cfg, &c.container)
}

func TestInstances(t *testing.T) {
	for _, e := range examples {
		all, err := read(e.words)
		got, problem := show(all), fmt.Sprint(err)
		if got != e.want || (err == nil) != (e.problem == "") || !strings.Contains(problem, e.problem) || strings.Contains(problem, "secret") {
			t.Errorf("%.200s\n got %s (%s)\nwant %s (%s)", e.words, got, problem, e.want, e.problem)
		}
	}
}

func TestManyPorts(t *testing.T) {
	var ports strings.Builder
	for port := range 2000 {
		fmt.Fprintf(&ports, " p:%d:%[1]d/udp", 1000+port)
	}
	if all, err := read("NAME=rtp" + ports.String()); len(all) != 0 || !strings.Contains(fmt.Sprint(err), "more than 64 ports") {
		t.Errorf("%d instances: %v", len(all), err)
	}
	if all, err := read("1000_NAME=sip" + ports.String()); len(all) != 1 || err != nil {
		t.Errorf("%d instances: %v", len(all), err)
	}
}

// FuzzInstances checks that no label yields a service that is invalid, or that does more than labels may.
func FuzzInstances(f *testing.F) {
	for _, e := range examples {
		f.Add(e.words[:min(len(e.words), 400)])
	}
	f.Fuzz(func(t *testing.T, words string) {
		all, err := read(words)
		if again, errAgain := read(words); !reflect.DeepEqual(all, again) || fmt.Sprint(err) != fmt.Sprint(errAgain) {
			t.Fatalf("two readings differ: %s (%v), %s (%v)", show(all), err, show(again), errAgain)
		}
		if text := fmt.Sprint(err); len(text) > 4096 || !catalog.Printable(text) {
			t.Fatalf("the problem is too long or has control characters: %q", text)
		}
		for _, in := range all {
			s := in.Service
			plain := &definition.Service{ID: s.ID, Name: s.Name, Tags: s.Tags, Address: s.Address, Port: s.Port, Meta: s.Meta, Checks: s.Checks}
			if !reflect.DeepEqual(s, plain) || s.Validate() != nil || s.ValidateNames() != nil || s.Name == catalog.ServiceConsul {
				t.Fatalf("derived service = %+v, want a valid service with only plain fields that is not named consul", s)
			}
			for _, d := range s.OwnChecks() {
				checkStaysAt(t, words, &d, s)
			}
		}
	})
}

func checkStaysAt(t *testing.T, words string, d *definition.Check, s *definition.Service) {
	if err := definition.ValidateCheck(d); err != nil || d.RunsCommands() || d.Interval+d.TTL < checks.MinInterval {
		t.Fatalf("derived check = %+v, %v; want a valid check that runs no command and respects the minimum interval", d, err)
	}
	target := d.TCP + d.GRPC
	if u, _ := url.Parse(d.HTTP); d.HTTP != "" {
		target = u.Host
	}
	host := s.Address
	if host == "" {
		host = testConfig().Address.String()
		if strings.HasPrefix(words, "+six") {
			host = "fd00::1"
		}
	}
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	if d.Kind() != definition.TTLCheck && target != host+":"+strconv.Itoa(s.Port) {
		t.Fatalf("the check of %s:%d goes to %q", host, s.Port, target)
	}
}
