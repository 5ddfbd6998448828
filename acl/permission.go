package acl

import "fmt"

// Scope specifies which names a Permission covers.
type Scope uint8

const (
	OneName  Scope = iota // Name itself
	AllNames              // every name with the prefix Name
	AnyName               // at least one name with the prefix Name
)

// Permission is a level of access to one or more names of a resource.
type Permission struct {
	Resource Resource
	Access   Access
	Name     string
	Scope    Scope
}

// Valid reports whether p's resource, access and scope are in range, as the other methods assume.
func (p Permission) Valid() bool {
	return p.Resource < resources && p.Access >= Read && p.Access <= Write && p.Scope <= AnyName
}

// Kind returns the permission without its name, such as "service:write".
func (p Permission) Kind() string { return p.Resource.String() + ":" + p.Access.String() }

// String formats the permission for use in messages, such as `service:write on "web"`.
func (p Permission) String() string {
	switch {
	case p.Name == "" && p.Scope == AllNames:
		return p.Kind() + " on all names"
	case p.Name == "":
		return p.Kind()
	case p.Scope == OneName, p.Resource == DNSZone:
		return fmt.Sprintf("%s on %q", p.Kind(), p.Name)
	}
	return fmt.Sprintf("%s on the prefix %q", p.Kind(), p.Name)
}

// Lacks returns the subset of wanted that is not granted.
func (a *Authorizer) Lacks(wanted ...Permission) (lacking []Permission) {
	for _, p := range wanted {
		has := a.Allowed
		switch p.Scope {
		case AllNames:
			has = a.Under
		case AnyName:
			has = a.Any
		}
		if !has(p.Resource, p.Name, p.Access) {
			lacking = append(lacking, p)
		}
	}
	return lacking
}

// MaxQuestion is the maximum number of permissions in a Question.
const MaxQuestion = 256

// Question is the body of a request to /v1/internal/acl/lacks.
type Question struct {
	Permissions []Permission
	Stale       bool // any server may answer
}
