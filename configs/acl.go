package configs

import "time"

// acl reads the acl block.
func (r *resolver) acl() ACL {
	f := &r.f.ACL
	a := ACL{
		Enabled: value(f.Enabled), DefaultPolicy: value(f.DefaultPolicy), DownPolicy: value(f.DownPolicy),
		TokenTTL: value(f.TokenTTL), PolicyTTL: value(f.PolicyTTL), RoleTTL: value(f.RoleTTL),
		KeyListPolicy: value(f.EnableKeyListPolicy), TokenPersistence: value(f.EnableTokenPersistence),
		TokenReplication: value(f.EnableTokenReplication),
		Tokens: Tokens{
			InitialManagement: value(f.Tokens.InitialManagement), AgentRecovery: value(f.Tokens.AgentRecovery),
			Agent: value(f.Tokens.Agent), Default: value(f.Tokens.Default), DNS: value(f.Tokens.DNS),
			Replication: value(f.Tokens.Replication), ConfigFileService: value(f.Tokens.ConfigFileService),
		},
	}
	if t := a.Tokens; !a.Enabled && t != (Tokens{}) {
		r.warnf("acl.tokens", "acl.tokens has no effect while acl.enabled is not true")
	}
	if a.Enabled && a.TokenPersistence && value(r.f.DataDir) == "" && !r.dev {
		r.errorf("acl.enable_token_persistence", "acl.enable_token_persistence needs a data_dir")
	}
	return a
}

type aclFile struct {
	Enabled                *bool          `hcl:"enabled" doc:"turn access control on"`
	DefaultPolicy          *string        `hcl:"default_policy" reload:"yes" doc:"allow or deny where no rule fits"`
	DownPolicy             *string        `hcl:"down_policy" doc:"allow, deny, extend-cache or async-cache while servers cannot be reached"`
	PolicyTTL              *time.Duration `hcl:"policy_ttl" doc:"how long a policy is remembered"`
	RoleTTL                *time.Duration `hcl:"role_ttl" doc:"how long a role is remembered"`
	TokenTTL               *time.Duration `hcl:"token_ttl" doc:"how long a token is remembered"`
	EnableKeyListPolicy    *bool          `hcl:"enable_key_list_policy" doc:"ask for the list permission when keys are listed"`
	EnableTokenPersistence *bool          `hcl:"enable_token_persistence" doc:"keep tokens set over HTTP across restarts"`
	EnableTokenReplication *bool          `hcl:"enable_token_replication" doc:"copy tokens from the primary datacenter"`
	MSPDisableBootstrap    *bool          `hcl:"msp_disable_bootstrap" later:"enterprise" doc:"no bootstrap"`
	Tokens                 struct {
		InitialManagement *string           `hcl:"initial_management,master" reload:"no" doc:"token with all rights, made when the cluster starts"`
		AgentRecovery     *string           `hcl:"agent_recovery,agent_master" doc:"token for this agent when servers cannot be reached"`
		Agent             *string           `hcl:"agent" doc:"token of the agent's own requests"`
		Default           *string           `hcl:"default" doc:"token of requests that bring none"`
		DNS               *string           `hcl:"dns" doc:"token of DNS"`
		Replication       *string           `hcl:"replication" doc:"token for copying from the primary datacenter"`
		ConfigFileService *string           `hcl:"config_file_service_registration" doc:"token for services of configuration files"`
		ManagedProvider   []managedProvider `hcl:"managed_service_provider" later:"enterprise" doc:"tokens of a provider"`
	} `hcl:"tokens" reload:"yes" doc:"tokens of this agent"`
}

type managedProvider struct {
	AccessorID *string `hcl:"accessor_id" doc:"accessor"`
	SecretID   *string `hcl:"secret_id" doc:"secret"`
}

// ACL holds the resolved access control settings.
type ACL struct {
	Enabled          bool
	DefaultPolicy    string // allow or deny
	DownPolicy       string // allow, deny, extend-cache or async-cache
	TokenTTL         time.Duration
	PolicyTTL        time.Duration
	RoleTTL          time.Duration
	KeyListPolicy    bool
	TokenPersistence bool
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
