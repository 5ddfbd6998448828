// Package acl implements "consul acl", "login" and "logout".
package acl

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	return command.Set{
		"acl":                          parent("acl", "Manages tokens, policies, roles and logins"),
		"acl agent-token":              agentTokenCommand,
		"acl auth-method":              parent("acl auth-method", "Manages auth methods"),
		"acl auth-method create":       methodCreate,
		"acl auth-method delete":       methodDelete,
		"acl auth-method list":         methodList,
		"acl auth-method read":         methodRead,
		"acl auth-method update":       methodUpdate,
		"acl binding-rule":             parent("acl binding-rule", "Manages binding rules"),
		"acl binding-rule create":      ruleCreate,
		"acl binding-rule delete":      ruleDelete,
		"acl binding-rule list":        ruleList,
		"acl binding-rule read":        ruleRead,
		"acl binding-rule update":      ruleUpdate,
		"acl bootstrap":                bootstrapCommand,
		"acl policy":                   parent("acl policy", "Manages policies"),
		"acl policy create":            policyCreate,
		"acl policy delete":            policyDelete,
		"acl policy list":              policyList,
		"acl policy read":              policyRead,
		"acl policy update":            policyUpdate,
		"acl role":                     parent("acl role", "Manages roles"),
		"acl role create":              roleCreate,
		"acl role delete":              roleDelete,
		"acl role list":                roleList,
		"acl role read":                roleRead,
		"acl role update":              roleUpdate,
		"acl set-agent-token":          setAgentToken,
		"acl templated-policy":         parent("acl templated-policy", "Shows templated policies"),
		"acl templated-policy list":    templateList,
		"acl templated-policy preview": templatePreview,
		"acl templated-policy read":    templateRead,
		"acl token":                    parent("acl token", "Manages tokens"),
		"acl token block":              tokenBlock,
		"acl token blocks":             tokenBlocks,
		"acl token clone":              tokenClone,
		"acl token create":             tokenCreate,
		"acl token delete":             tokenDelete,
		"acl token list":               tokenList,
		"acl token read":               tokenRead,
		"acl token unblock":            tokenUnblock,
		"acl token update":             tokenUpdate,
		"login":                        loginCommand,
		"logout":                       logoutCommand,
	}
}

func parent(name, what string) func(*command.App) *command.Command {
	return func(a *command.App) *command.Command {
		return a.Parent("consul "+name+" <subcommand> [options]", what, what+".")
	}
}
