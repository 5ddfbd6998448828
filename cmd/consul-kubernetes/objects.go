package main

// These types declare only the Kubernetes fields that the program reads. Decoding drops the rest, which saves memory and keeps
// changes to other fields from triggering a reconciliation.

// objectName identifies an object among those of its kind.
type objectName struct{ namespace, name string }

type objectMeta struct{ Name, Namespace string }

func (m objectMeta) id() objectName { return objectName{m.Namespace, m.Name} }

// object is a Kubernetes object that a watcher can track.
type object interface{ id() objectName }

type service struct {
	Metadata struct {
		objectMeta
		Annotations annotations
	}
	Spec struct {
		Type        string
		ExternalIPs []string
		IPFamilies  []string
		Ports       []port
	}
	Status struct {
		LoadBalancer struct {
			Ingress []struct{ IP, Hostname string }
		}
	}
}

type port struct {
	Name           string
	Port, NodePort int
}

type endpointSlice struct {
	Metadata struct {
		objectMeta
		Labels struct {
			Service string `json:"kubernetes.io/service-name"`
		}
	}
	Ports     []port
	Endpoints []endpoint
}

type endpoint struct {
	Addresses  []string // only the first address is used
	Conditions struct {
		Ready       *bool // nil means ready
		Terminating bool
	}
	NodeName, Zone string
	TargetRef      struct{ Kind, Name string }
}

type node struct {
	Metadata struct {
		objectMeta
		Labels struct {
			Region string `json:"topology.kubernetes.io/region"`
			Zone   string `json:"topology.kubernetes.io/zone"`
		}
	}
	Status struct {
		Addresses []struct{ Type, Address string }
	}
}

func (s service) id() objectName       { return s.Metadata.id() }
func (s endpointSlice) id() objectName { return s.Metadata.id() }
func (n node) id() objectName          { return n.Metadata.id() }

func (n objectName) String() string { return n.namespace + "/" + n.name }
