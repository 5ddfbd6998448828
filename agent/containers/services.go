package containers

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"consul.internal/agent"
	"consul.internal/internal/taglist"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// Per-service limits. They are needed because every agent that serves DNS may keep the service in memory.
const (
	maxID   = 256 // bytes
	maxTags = 64
	// maxNotes is how many problems of one container are reported.
	maxNotes = 3
)

// converter holds the state for converting one container to service instances. It does no I/O.
type converter struct {
	cfg       *Config
	container *container
	values    settings // effective settings, from the container and its image
	notes     []string
}

// instances returns the service instances of a container. The error describes skipped ports and unused settings, and the instances
// are valid even if it is non-nil. The error quotes names, but no other setting values.
func instances(cfg *Config, c *container) ([]*agent.ContainerInstance, error) {
	r := &converter{cfg: cfg, container: c, values: settings{}}
	var out []*agent.ContainerInstance
	for _, s := range r.services() {
		in := &agent.ContainerInstance{ContainerID: c.ID, ContainerName: c.name(), Service: s}
		in.Health, in.HealthOutput = health(c.State.Health.Status)
		out = append(out, in)
	}
	if len(r.notes) == 0 {
		return out, nil
	}
	if len(r.notes) > maxNotes {
		r.notes = append(r.notes[:maxNotes], fmt.Sprintf("and %d more", len(r.notes)-maxNotes))
	}
	return out, errors.New(strings.Join(r.notes, "; "))
}

func (c *container) name() string { return strings.TrimPrefix(c.Name, "/") }

// health converts the engine's health status to a check status and output. Both are empty if the container has no health check. The
// output is a fixed text, because the real output could contain secrets.
func health(status string) (catalog.Status, string) {
	switch status {
	case "", "none":
		return "", ""
	case "healthy":
		return catalog.Passing, "The engine reports that the container is healthy"
	case "starting":
		return catalog.Critical, "The container's health check has not passed yet"
	}
	return catalog.Critical, "The engine reports that the container is not healthy"
}

func (conv *converter) notef(format string, args ...any) {
	if note := fmt.Sprintf(format, args...); !slices.Contains(conv.notes, note) {
		conv.notes = append(conv.notes, note)
	}
}

func (conv *converter) services() (out []*definition.Service) {
	own, inherited, withinLimits := conv.container.settings()
	for key, value := range inherited {
		switch _, name := split(key); {
		case !conv.cfg.ImageNames && (name == "NAME" || name == "ID"):
		case name == "IGNORE" && isOn(own["IGNORE"]): // the image cannot exempt ports from the container's SERVICE_IGNORE
		default:
			conv.values[key] = value
		}
	}
	maps.Copy(conv.values, own)
	onlyImageNames, origin := !conv.values.hasName() && inherited.hasName(), conv.container.origin
	switch {
	case conv.values.ignoresAll():
		return nil
	case onlyImageNames && origin.err != nil && len(origin.registered) == 0:
		conv.noteUnknownImage()
		return nil
	case !conv.values.hasName() && !conv.takesImageName():
		if onlyImageNames {
			conv.notef("only its image gives it a name: set SERVICE_NAME or SERVICE_IGNORE yourself, or containers.image_names")
		}
		return nil
	case !withinLimits:
		conv.notef("it has more than %d SERVICE_ settings, or a key above %d or a value above %d bytes: shorten them",
			maxSettings, maxKey, maxValue)
		return nil
	}
	endpoints, err := conv.endpoints()
	if err != nil {
		conv.notef("%v", err)
		return nil
	}
	conv.notePorts(own, endpoints)
	if len(endpoints) == 0 && conv.values.hasName() {
		conv.notef("it has no port: %s; in the host's or a named network, a label such as SERVICE_80_NAME names a port",
			conv.container.howToPublish("one"))
	}
	named := 0
	for _, e := range endpoints {
		name := conv.nameAt(e, len(endpoints) > 1)
		if name == "" {
			continue
		}
		if named++; named > maxPorts {
			conv.notes = nil
			conv.notef("it has more than %d ports with a name: name only those that clients look up, as in SERVICE_80_NAME", maxPorts)
			return nil
		}
		s, err := conv.service(name, e, len(endpoints) > 1)
		if err != nil {
			conv.notef("port %s is not registered: %v", e.port, err)
			continue
		}
		out = append(out, s)
	}
	return out
}

// takesImageName reports whether services without a SERVICE_NAME are named after the image. This never applies to a container that
// shares another container's network.
func (conv *converter) takesImageName() bool {
	return conv.cfg.Unnamed && conv.container.sharedWith() == ""
}

func (conv *converter) noteUnknownImage() {
	remedy := "check that the agent may GET /images/ID/json"
	if errors.Is(conv.container.origin.err, errImageGone) {
		remedy = "create the container anew, or set containers.image_names"
	}
	conv.notef("its name may come from its image, which cannot be read (%v): %s", conv.container.origin.err, remedy)
}

// notePorts reports settings for ports that the container does not have.
func (conv *converter) notePorts(own settings, endpoints []endpoint) {
	for _, key := range own.sorted() {
		switch port, name := split(key); {
		case port == "":
		case parsePort(port) == 0:
			conv.notef("%q has an invalid port: use 1 to 65535", prefix+key)
		case name == "NETWORK":
			conv.notef("%q has no effect: use SERVICE_NETWORK", prefix+key)
		case name != "IGNORE" && !slices.ContainsFunc(endpoints, func(e endpoint) bool { return e.port == port }):
			conv.notef("%q has no effect: name the port inside the container, or %s", prefix+key, conv.container.howToPublish("port "+port))
		}
	}
}

// nameAt returns the service name for e, or "" if the port is unnamed or ignored. several is true if the container has more than
// one endpoint.
func (conv *converter) nameAt(e endpoint, several bool) string {
	if conv.values.ignores(e.port) {
		return ""
	}
	name := conv.values["NAME"]
	if name == "" && conv.takesImageName() {
		name = imageName(conv.container.Config.Image)
	}
	if name != "" && several {
		name += "-" + e.port
	}
	return cmp.Or(conv.values[e.port+"_NAME"], name)
}

// service builds and validates the service definition for e.
func (conv *converter) service(name string, e endpoint, several bool) (*definition.Service, error) {
	values := conv.values.forPort(e.port)
	s := &definition.Service{Name: name, ID: values["ID"], Tags: taglist.Split(values["TAGS"]), Port: int(e.at.Port())}
	switch {
	case s.ID == "":
		s.ID = conv.cfg.NodeName + ":" + conv.container.name() + e.suffix()
	case several && conv.values[e.port+"_ID"] == "":
		s.ID += e.suffix()
	case several && e.udp:
		s.ID += ":udp"
	}
	if !e.at.Addr().IsValid() {
		return nil, fmt.Errorf("it is published only for an IP family in which the node has no address: "+
			"publish it on %s, or set advertise_addr_ipv4 or advertise_addr_ipv6", conv.cfg.Address)
	}
	if e.at.Addr() != conv.cfg.Address || e.oneFamily {
		s.Address = e.at.Addr().String()
	}
	if e.at.Addr().IsLoopback() && !conv.cfg.Address.IsLoopback() {
		return nil, errors.New("it is published only on loopback, which other machines cannot reach: publish it on another address")
	}
	s.Meta = conv.meta(values)
	err := validate(s)
	if err == nil {
		s.Checks, err = conv.checks(values, e)
	}
	return s, err
}

// imageName returns the last part of an image's path, without tag and digest.
func imageName(image string) string {
	image, _, _ = strings.Cut(image, "@")
	name, _, _ := strings.Cut(image[strings.LastIndexByte(image, '/')+1:], ":")
	return name
}

// meta returns the service metadata, which consists of the SERVICE_ labels with no predefined meaning.
func (conv *converter) meta(values settings) (meta map[string]string) {
	for _, name := range values.sorted() {
		if !isMeta(name) {
			continue
		}
		lower, value := strings.ToLower(name), values[name]
		if len(definition.CheckMeta(map[string]string{lower: value}, "consul-")) > 0 {
			conv.notef("the label %q is not valid metadata: its key is reserved or has special characters, or it is too long", prefix+name)
			continue
		}
		if meta == nil {
			meta = map[string]string{}
		}
		meta[lower] = value
	}
	return meta
}

func validate(s *definition.Service) error {
	switch {
	case !catalog.ValidDNSLabel(s.Name):
		return fmt.Errorf("the name %.70q is not valid in DNS: use up to 63 letters, digits and hyphens", s.Name)
	case strings.EqualFold(s.Name, catalog.ServiceConsul), strings.EqualFold(s.ID, catalog.ServiceConsul):
		return fmt.Errorf("the name and ID %q belong to the servers: choose another", catalog.ServiceConsul)
	case len(s.ID) > maxID || !catalog.Printable(s.ID):
		return fmt.Errorf("its ID has a control character or more than %d bytes: set another SERVICE_ID", maxID)
	case len(s.Tags) > maxTags || !catalog.Printable(strings.Join(s.Tags, "")):
		return fmt.Errorf("it has more than %d tags, or one with a control character: correct SERVICE_TAGS", maxTags)
	}
	return s.Validate()
}
