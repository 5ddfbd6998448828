package catalog

import (
	"fmt"
	"hash/fnv"
)

// LocalHealth is what an agent knows about one of its services, or about its node as a whole. The leader asks for it over gossip
// while the agent reaches no server. The values travel between releases, so they never change.
type LocalHealth uint8

const (
	LocalUnknown     LocalHealth = iota // no check has failed, but one has no result yet
	LocalHealthy                        // no check is critical
	LocalFailed                         // a check has failed
	LocalMaintenance                    // it is in maintenance
	LocalGone                           // the agent does not have the service
)

// IsOut reports whether DNS must leave out the instances that h concerns.
func (h LocalHealth) IsOut() bool { return h == LocalFailed || h == LocalMaintenance || h == LocalGone }

// ServiceHash stands for an instance in a gossip packet, which has room neither for long IDs nor for many.
type ServiceHash uint64

// NodeHash stands for the node as a whole.
const NodeHash ServiceHash = 0

// HashService returns the hash of an instance's ID and endpoint. An ID that is registered again elsewhere is another instance, whose
// health says nothing about the endpoint in the catalog.
func HashService(s *Service) ServiceHash {
	h := fnv.New64a()
	_, _ = fmt.Fprintf(h, "%q %q %q %d", Fold(s.ID), Fold(s.Name), s.Address, s.Port) // a hash returns no error
	return ServiceHash(h.Sum64())
}
