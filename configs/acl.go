package configs

import (
	"time"

	"consul.internal/agent/tokens"
)

func (r *resolver) acl() ACL {
	f := &r.f.ACL
	a := ACL{
		Enabled: value(f.Enabled), DefaultPolicy: value(f.DefaultPolicy), DownPolicy: value(f.DownPolicy),
		TokenTTL: value(f.TokenTTL), PolicyTTL: value(f.PolicyTTL), RoleTTL: value(f.RoleTTL),
		KeyListPolicy: value(f.EnableKeyListPolicy), TokenPersistence: f.tokenPersistence(),
		TokenReplication: value(f.EnableTokenReplication),
		Tokens: Tokens{
			InitialManagement: value(f.Tokens.InitialManagement), AgentRecovery: value(f.Tokens.AgentRecovery),
			Agent: value(f.Tokens.Agent), Default: value(f.Tokens.Default), DNS: value(f.Tokens.DNS),
			Replication: value(f.Tokens.Replication), ConfigFileService: value(f.Tokens.ConfigFileService),
		},
	}
	if t := a.Tokens; !a.Enabled && t != (Tokens{}) {
		r.warnf("acl.tokens", "acl.tokens has no effect unless acl.enabled is true")
	}
	if a.TokenPersistence == tokens.Always && value(r.f.DataDir) == "" && !r.dev {
		r.errorf("acl.enable_token_persistence", "acl.enable_token_persistence needs a data_dir")
	}
	return a
}

func (f *aclFile) tokenPersistence() tokens.Persistence {
	switch {
	case !value(f.Enabled):
		return tokens.Never
	case f.EnableTokenPersistence == nil:
		return tokens.UntilFileChanges
	case *f.EnableTokenPersistence:
		return tokens.Always
	}
	return tokens.Never
}

type aclFile struct {
	Enabled                *bool          `hcl:"enabled" doc:"enable access control"`
	DefaultPolicy          *string        `hcl:"default_policy" reload:"yes" doc:"allow or deny requests that match no rule"`
	DownPolicy             *string        `hcl:"down_policy" doc:"behavior while the servers are unreachable: allow, deny, extend-cache or async-cache"`
	PolicyTTL              *time.Duration `hcl:"policy_ttl" doc:"another limit on how long permissions are cached; see token_ttl"`
	RoleTTL                *time.Duration `hcl:"role_ttl" doc:"another limit on how long permissions are cached; see token_ttl"`
	TokenTTL               *time.Duration `hcl:"token_ttl" doc:"how long a token's permissions are cached; the shortest of token_ttl, policy_ttl and role_ttl applies"`
	EnableKeyListPolicy    *bool          `hcl:"enable_key_list_policy" doc:"require the list permission to list keys"`
	EnableTokenPersistence *bool          `hcl:"enable_token_persistence" doc:"keep tokens set over HTTP across restarts; if unset, each is kept until its key in acl.tokens changes"`
	EnableTokenReplication *bool          `hcl:"enable_token_replication" doc:"replicate tokens from the primary datacenter"`
	MSPDisableBootstrap    *bool          `hcl:"msp_disable_bootstrap" later:"enterprise" doc:"disable ACL bootstrapping"`
	Tokens                 struct {
		InitialManagement *string           `hcl:"initial_management,master" reload:"no" doc:"secret of a management token to create when the cluster first starts"`
		AgentRecovery     *string           `hcl:"agent_recovery,agent_master" doc:"token that grants access to this agent even when the servers are unreachable"`
		Agent             *string           `hcl:"agent" doc:"token for the agent's own requests"`
		Default           *string           `hcl:"default" doc:"token for requests that do not supply one"`
		DNS               *string           `hcl:"dns" doc:"token for answering DNS queries"`
		Replication       *string           `hcl:"replication" doc:"token for replication from the primary datacenter"`
		ConfigFileService *string           `hcl:"config_file_service_registration" doc:"token for registering the services and checks in configuration files"`
		ManagedProvider   []managedProvider `hcl:"managed_service_provider" later:"enterprise" doc:"tokens for a managed service provider"`
	} `hcl:"tokens" reload:"yes" doc:"tokens used by this agent"`
}

type managedProvider struct {
	AccessorID *string `hcl:"accessor_id" doc:"accessor ID"`
	SecretID   *string `hcl:"secret_id" doc:"secret ID"`
}

// ACL holds the resolved access control settings.
type ACL struct {
	Enabled          bool
	DefaultPolicy    string // allow or deny, for display; decisions use DefaultAllow
	DownPolicy       string // allow, deny, extend-cache or async-cache
	TokenTTL         time.Duration
	PolicyTTL        time.Duration
	RoleTTL          time.Duration
	KeyListPolicy    bool
	TokenPersistence tokens.Persistence
	TokenReplication bool
	Tokens           Tokens
}

// Tokens holds the secrets of the agent's own ACL tokens. An empty string means no token.
type Tokens struct {
	InitialManagement string
	AgentRecovery     string
	Agent             string
	Default           string
	DNS               string
	Replication       string
	ConfigFileService string
}

func (a ACL) DefaultAllow() bool { return a.DefaultPolicy == "allow" }
