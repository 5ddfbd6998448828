package rpc

// CatalogAssignVirtual replaces a service's manually assigned virtual addresses.
var CatalogAssignVirtual = Method[AssignVirtualRequest, AssignVirtualReply]{Name: "Catalog.AssignVirtual"}

// AssignVirtualRequest specifies a mesh service and the IPv4 addresses to assign to it.
type AssignVirtualRequest struct {
	Target
	Service   string
	Addresses []string
}

// AssignVirtualReply reports whether the service is in the mesh and lists the services from which
// addresses were reassigned.
type AssignVirtualReply struct {
	Found bool
	From  []string
}
