package rpc

// CatalogAssignVirtual replaces the addresses that users have assigned to a service.
var CatalogAssignVirtual = Method[AssignVirtualRequest, AssignVirtualReply]{Name: "Catalog.AssignVirtual"}

// AssignVirtualRequest names a service of the mesh and its IPv4 addresses.
type AssignVirtualRequest struct {
	Target
	Service   string
	Addresses []string
}

// AssignVirtualReply says whether the service is in the mesh, and which others lost an address.
type AssignVirtualReply struct {
	Found bool
	From  []string
}
