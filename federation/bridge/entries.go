package bridge

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"

	"consul.internal/model/catalog"
)

const (
	// agentHealth is the ID that the serfHealth check gets on a copied node. Leaders on both sides
	// would deregister a node that has serfHealth but is not in their gossip pool.
	agentHealth = "agentHealth"
	// metaOriginal is the metadata key for the original name of a node that was renamed on import.
	metaOriginal = "consul-followed-node"
	// maxName is the longest name that agents can subscribe to.
	maxName = 1024
	// maxOutput is the maximum number of bytes of check output copied. It matches the agents' default.
	maxOutput = 4096
)

func decodeEntry(raw json.RawMessage, into any) error {
	if len(raw) > maxEntry {
		return fmt.Errorf("the entry of the followed datacenter is larger than %d KiB: reduce its metadata or check output there",
			maxEntry>>10)
	}
	return json.Unmarshal(raw, into)
}

// decodeInstances returns the importable instances in list. It skips invalid entries, and warning
// describes the last one skipped.
func decodeInstances(list []json.RawMessage, name string) (out []*catalog.Instance, warning error) {
	for _, raw := range list {
		i := new(catalog.Instance)
		if err := cmp.Or(decodeEntry(raw, i), checkInstance(i, name)); err != nil {
			warning = fmt.Errorf("an instance of the followed datacenter is not imported: %w", err)
		} else if !isCopy(i.Node) && crosses(i.Service) {
			i.Service.ID = cmp.Or(i.Service.ID, i.Service.Name)
			out = append(out, i)
		}
	}
	return out, warning
}

func checkInstance(i *catalog.Instance, name string) error {
	if i.Node == nil || i.Service == nil || !catalog.EqualFold(i.Service.Name, name) {
		return errors.New("the catalog entry has no node, or belongs to another service")
	}
	for _, c := range i.Checks {
		if c == nil {
			return errors.New("the catalog entry has a check that is null")
		}
		if err := checkNames(c.CheckID, cmp.Or(c.Name, c.CheckID)); err != nil {
			return err
		}
	}
	r := catalog.Registration{Node: &catalog.Node{Name: i.Node.Name}, SkipNodeUpdate: true, Service: i.Service}
	return cmp.Or(checkNode(i.Node), checkNames(cmp.Or(i.Service.ID, name)), r.Validate())
}

func checkNode(n *catalog.Node) error {
	if n.Address == "" {
		return fmt.Errorf("node %.100q has no address: register it with one in the followed datacenter", n.Name)
	}
	return checkNames(n.Name)
}

func checkNames(names ...string) error {
	for _, name := range names {
		if name == "" || len(name) > maxName || !catalog.Printable(name) {
			return fmt.Errorf("the name %.100q must have 1 to %d bytes and no control characters: rename it there", name, maxName)
		}
	}
	return nil
}

// isCopy reports whether n, a node in the source, was written by a bridge. Importing such a node
// would create a loop.
func isCopy(n *catalog.Node) bool {
	return n.Meta[catalog.MetaPublished] != "" || n.Meta[catalog.MetaFollowed] != ""
}

// crosses reports whether s should be copied to the other cluster. Imported services are excluded,
// as are proxies and gateways, because the two meshes have different certificate authorities.
func crosses(s *catalog.Service) bool { return s.Kind == "" && !s.Followed() }

// copyNode returns a copy of n for the other cluster's catalog. It omits the node ID: a machine keeps
// its ID when it changes clusters, and a catalog treats a known ID with a new name as a rename.
func copyNode(n *catalog.Node, name, datacenter string) *catalog.Node {
	return &catalog.Node{
		Name: name, Address: n.Address, Datacenter: datacenter, TaggedAddresses: n.TaggedAddresses, Meta: userMeta(n.Meta),
		Locality: n.Locality,
	}
}

func copyService(s *catalog.Service) *catalog.Service {
	tagged := maps.Clone(s.TaggedAddresses)
	delete(tagged, catalog.TaggedVirtual) // the other cluster may use that address for another service
	return &catalog.Service{
		ID: s.ID, Name: s.Name, Tags: s.Tags, Address: s.Address, TaggedAddresses: tagged, Meta: userMeta(s.Meta),
		Port: cmp.Or(s.Port, s.Ports.Default()), SocketPath: s.SocketPath, Weights: cmp.Or(s.Weights, catalog.DefaultWeights),
		EnableTagOverride: s.EnableTagOverride, Locality: s.Locality,
	}
}

// copyCheck returns the result of a check without its definition, so that no monitor runs it.
func copyCheck(c *catalog.Check, node string) *catalog.Check {
	output := c.ShownOutput()
	out := &catalog.Check{
		Node: node, CheckID: c.CheckID, Name: c.Name, Status: c.Status, Notes: c.Notes, ServiceID: c.ServiceID,
		Output: strings.ToValidUTF8(output[:min(len(output), maxOutput)], ""),
	}
	if catalog.EqualFold(c.CheckID, catalog.SerfHealth) {
		out.CheckID = agentHealth
	}
	if !c.Status.Valid() { // "unknown" in old versions
		out.Status = catalog.Critical
	}
	return out
}

// userMeta returns a copy of metadata without the keys that each cluster reserves for itself.
func userMeta(meta map[string]string) map[string]string {
	out := make(map[string]string, len(meta)+1)
	maps.Copy(out, meta)
	maps.DeleteFunc(out, func(key, _ string) bool { return strings.HasPrefix(key, "consul-") })
	return out
}

// withSuffix appends suffix to a node name. If the last label would be too long for DNS, it is
// truncated and ends in a hash of the full name.
func withSuffix(name, suffix string) string {
	const maxLabel, sumBytes = 63, 4
	start := strings.LastIndexByte(name, '.') + 1
	full := name + suffix
	if len(full)-start <= maxLabel {
		return full
	}
	sum := sha256.Sum256([]byte(catalog.Fold(full)))
	return fmt.Sprintf("%s-%x", strings.ToValidUTF8(full[:start+maxLabel-1-2*sumBytes], ""), sum[:sumBytes])
}
