package services

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"reflect"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/dryrun"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
	"consul.internal/model/extcheck"
)

// externalNode returns the node name for an external service. Each service gets its own node, so that a failed ping probe of the
// node affects only that service.
func externalNode(id string) string { return extcheck.NodePrefix + id }

// externalRegistration is a body of /v1/catalog/register. The API client's type lacks some fields of a check's definition.
type externalRegistration struct {
	Node, Address string
	NodeMeta      map[string]string
	Service       *catalog.Service
	Checks        []*catalog.Check
}

// registerExternal registers the services defined in files directly in the catalog. It validates all files before the first write.
func registerExternal(c *command.Command, gate *dryrun.Gate, files []string, probe bool) error {
	set, err := fileServices(files)
	if err != nil {
		return err
	}
	if len(set.Checks) > 0 {
		return command.Failure("Error: the check %q is outside of a service: move it into its service block",
			cmp.Or(set.Checks[0].ID, set.Checks[0].Name))
	}
	all := make([]*externalRegistration, len(set.Services))
	for i := range set.Services {
		if all[i], err = externalOf(&set.Services[i], probe); err != nil {
			return command.Failure("Error: service %q: %s", set.Services[i].Name, err)
		}
	}
	if gate.Dry {
		for _, r := range all {
			c.Say("Would register service: %s", r.Service.Name)
		}
		return gate.End()
	}
	client, err := c.Open()
	if err != nil {
		return err
	}
	for i, r := range all {
		if err := r.write(client, set.Services[i].Token); err != nil {
			return command.Failure("Error registering service %q: %s", r.Service.Name, err)
		}
		c.Say("Registered service: %s", r.Service.Name)
		if len(r.Checks) == 0 {
			c.Fail("Warning: the service %q has no check, so it stays in DNS when it is down.", r.Service.Name)
		}
	}
	return nil
}

func externalOf(d *definition.Service, probe bool) (*externalRegistration, error) {
	switch {
	case d.Address == "":
		return nil, errors.New("an external service needs an address")
	case net.ParseIP(d.Address) == nil && strings.ContainsAny(d.Address, ":/ "):
		return nil, fmt.Errorf("the address %q is no IP address or host name: leave out any scheme and port", d.Address)
	case d.Kind != "" || d.Connect != (definition.Connect{}):
		return nil, errors.New("an external service cannot be part of the mesh: remove kind and connect")
	}
	id := cmp.Or(d.ID, d.Name)
	r := &externalRegistration{
		Node: externalNode(id), Address: d.Address, NodeMeta: map[string]string{extcheck.MetaNode: "true"},
		Service: &catalog.Service{
			ID: id, Name: d.Name, Tags: d.Tags, Address: d.Address, TaggedAddresses: d.TaggedAddresses, Meta: d.Meta,
			Port: d.Port, Ports: d.Ports, Weights: d.SRVWeights(), Locality: d.Locality,
		},
	}
	if probe {
		r.NodeMeta[extcheck.MetaProbe], r.Checks = "true", []*catalog.Check{extcheck.NewProbe(r.Node)}
	}
	for _, check := range d.OwnChecks() {
		task, err := extcheck.TaskFor(&check)
		if err != nil {
			return nil, fmt.Errorf("check %q: %w", check.ID, err)
		}
		r.Checks = append(r.Checks, &catalog.Check{
			CheckID: check.ID, Name: check.Name, Notes: check.Notes, ServiceID: id, Status: check.Status, Definition: task.Definition,
		})
	}
	return r, nil
}

// write registers the service, and deregisters checks that its definition file no longer contains. A check whose request is
// unchanged keeps its status, so that registering a file again does not drop the service from DNS.
func (r *externalRegistration) write(client *api.Client, token string) error {
	read, write := &api.QueryOptions{Token: token}, &api.WriteOptions{Token: token}
	node, err := ownNode(client, r.Node, read)
	if err != nil {
		return err
	}
	if node != nil && (len(node.Services) > 1 || (len(node.Services) == 1 && node.Services[r.Service.ID] == nil)) {
		return fmt.Errorf("the node %q has another service, whose address would change: give this service another id", r.Node)
	}
	var former []*catalog.Check
	if _, err := client.Raw().Query("/v1/health/node/"+r.Node, &former, read); err != nil {
		return err
	}
	var gone []string
	for _, old := range former {
		_, defined := extcheck.TaskOf(old)
		if i := slices.IndexFunc(r.Checks, func(c *catalog.Check) bool { return catalog.EqualFold(c.CheckID, old.CheckID) }); i >= 0 {
			moved := old.CheckID == extcheck.ProbeID && node != nil && node.Node.Address != r.Address
			if !moved && sameRequest(r.Checks[i].Definition, old.Definition) {
				r.Checks[i].Status, r.Checks[i].Output = old.Status, old.Output
			}
		} else if defined && catalog.EqualFold(old.ServiceID, r.Service.ID) {
			gone = append(gone, old.CheckID)
		}
	}
	if _, err := client.Raw().Write("/v1/catalog/register", r, nil, write); err != nil {
		return err
	}
	for _, id := range gone {
		if _, err := client.Catalog().Deregister(&api.CatalogDeregistration{Node: r.Node, CheckID: id}, write); err != nil {
			return err
		}
	}
	return nil
}

// sameRequest reports whether a and b are equal apart from their interval and timeouts.
func sameRequest(a, b catalog.CheckDefinition) bool {
	a.Interval, a.Timeout, a.DeregisterCriticalServiceAfter = b.Interval, b.Timeout, b.DeregisterCriticalServiceAfter
	return reflect.DeepEqual(a, b)
}

// ownNode returns the named external node with its services, or nil if it does not exist. It returns an error if the node exists
// but is not external.
func ownNode(client *api.Client, name string, read *api.QueryOptions) (*api.CatalogNode, error) {
	found, _, err := client.Catalog().Node(name, read)
	if err != nil || found == nil || found.Node == nil {
		return nil, err
	}
	if !extcheck.IsNode(&catalog.Node{Meta: found.Node.Meta}) {
		return nil, fmt.Errorf("the node %q exists, and is no external node of this datacenter: give the service another id", name)
	}
	return found, nil
}

// deregisterExternal deregisters an external service. It also deregisters the node if no other service remains on it.
func deregisterExternal(client *api.Client, id string) error {
	name := externalNode(id)
	node, err := ownNode(client, name, nil)
	if err != nil {
		return err
	}
	if node == nil {
		return fmt.Errorf("the catalog has no node %q, or the token may not read it: \"consul catalog nodes\" lists the nodes", name)
	}
	if _, err := client.Catalog().Deregister(&api.CatalogDeregistration{Node: name, ServiceID: id}, nil); err != nil {
		return err
	}
	rest, meta, err := client.Catalog().Node(name, nil)
	if err != nil || rest == nil || len(rest.Services) > 0 || meta.ResultsFilteredByACLs {
		return err
	}
	_, err = client.Catalog().Deregister(&api.CatalogDeregistration{Node: name}, nil)
	return err
}
