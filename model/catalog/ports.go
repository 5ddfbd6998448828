package catalog

import (
	"errors"
	"fmt"
	"strings"
)

// ServicePort is one named port of a multi-port service.
type ServicePort struct {
	Name    string `json:"Name" cbor:",omitempty" level:"2" hcl:"name" doc:"name, unique within the service"`
	Port    int    `json:"Port" cbor:",omitempty" level:"2" hcl:"port" doc:"port number"`
	Default bool   `json:"Default" cbor:",omitempty" level:"2" hcl:"default" doc:"use this port in DNS answers; exactly one port must be the default"`
}

// ServicePorts lists a service's named ports in registration order.
type ServicePorts []ServicePort

// Default returns the port that is marked as default, or 0.
func (p ServicePorts) Default() int {
	for i := range p {
		if p[i].Default {
			return p[i].Port
		}
	}
	return 0
}

// Named returns the port with the given name, or the zero value. It prefers an exact match and falls back to ignoring case.
func (p ServicePorts) Named(name string) (found ServicePort) {
	for _, one := range p {
		if one.Name == name || (found.Port == 0 && EqualFold(one.Name, name)) {
			found = one
		}
	}
	return found
}

// Validate checks p against the same rules as the official client. The port argument is the
// service's Port field, which must equal the default port in p.
func (p ServicePorts) Validate(port int) error {
	if len(p) == 0 {
		return nil
	}
	names := make(map[string]bool, len(p))
	defaults := 0
	for _, one := range p {
		switch {
		case strings.TrimSpace(one.Name) == "":
			return errors.New("Ports.Name cannot be empty: give each port of the service a name")
		case !Printable(one.Name):
			return fmt.Errorf("Ports.Name %q contains a control character: remove it", one.Name)
		case names[one.Name]:
			return fmt.Errorf("Ports.Name %q has to be unique", one.Name)
		case one.Port == 0:
			return fmt.Errorf("Ports.Port of %q must be non-zero", one.Name)
		case one.Port < 0 || one.Port > 65535:
			return fmt.Errorf("Ports.Port %d of %q must be between 1 and 65535", one.Port, one.Name)
		}
		names[one.Name] = true
		if one.Default {
			defaults++
		}
	}
	switch {
	case defaults == 0:
		return errors.New("one of the Ports must be marked as Default")
	case defaults > 1:
		return errors.New("only one of the Ports can be marked as Default")
	case port != p.Default():
		return fmt.Errorf("Port is %d, but the default one of Ports is %d; omit Port or set it to the same number", port, p.Default())
	}
	return nil
}
