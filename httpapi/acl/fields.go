package acl

import (
	"consul.internal/acl"
	"consul.internal/internal/fields"
)

// The types in this file describe the bodies of writes for package fields. They add what replies and clients have beyond our model.

// grantFields describes what tokens and roles share. A link and a node identity have no limit that could be lost.
type grantFields struct {
	Policies          []acl.Link         `unknown:"warn"`
	NodeIdentities    []acl.NodeIdentity `unknown:"warn"`
	TemplatedPolicies []struct {
		acl.TemplatedPolicy
		TemplateVariables acl.TemplateVariables `unknown:"warn"`
	}
}

type tokenFields struct {
	grantFields // first, so that its fields hide those of the token
	tokenBody
	tokenReplyFields
	Roles []acl.Link `unknown:"warn"`
}

// tokenReplyFields has what a token that was read from Consul, or with ?expanded, has beyond acl.Token.
type tokenReplyFields struct {
	fields.Tenancy
	AuthMethodNamespace, IDPLogoutURL, Legacy, ExpandedPolicies, ExpandedRoles fields.Ignored
	NamespaceDefaultPolicyIDs, NamespaceDefaultRoleIDs                         fields.Ignored
	AgentACLDefaultPolicy, AgentACLDownPolicy, ResolvedByAgent                 fields.Ignored
}

// cloneFields describes the body of a clone, which may be the original token. As in Consul, only the description is used.
type cloneFields struct {
	Description string

	tokenReplyFields
	AccessorID, SecretID, Name, Local, AuthMethod, ExpirationTime, CreateTime fields.Ignored
	Policies, Roles, ServiceIdentities, NodeIdentities, TemplatedPolicies     fields.Ignored
	Hash, CreateIndex, ModifyIndex                                            fields.Ignored
	ExpirationTTL                                                             fields.Unused
}

type policyFields struct {
	acl.Policy
	fields.Tenancy
}

type roleFields struct {
	grantFields
	acl.Role
	fields.Tenancy
}

type methodFields struct {
	acl.AuthMethod
	fields.Tenancy
	TokenNameFormat fields.Ignored
	NamespaceRules  []struct {
		Selector      fields.Ignored
		BindNamespace fields.Default
	}
}

type bindingFields struct {
	acl.BindingRule
	fields.Tenancy
	BindVars acl.TemplateVariables `unknown:"warn"`
}
