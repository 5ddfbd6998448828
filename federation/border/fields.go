package border

import (
	"slices"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/rpc"
	"consul.internal/steer"
	"consul.internal/view"
)

// This file removes or refuses single fields. Its functions own the struct that they get, but not what that struct points to.

// requestToBranch ensures that a request to a branch contains no secrets other than its token.
func requestToBranch(in any) error {
	refuse := func(what string) error {
		return fault.Newf(fault.Denied, "Permission denied: %s is a branch, so %s is not sent to it: run the command there, with a local token",
			rpc.DatacenterOf(in), what)
	}
	switch in := in.(type) {
	case *rpc.QueryRemoteRequest:
		if in.Query != nil {
			in.Query = new(*in.Query)
			in.Query.ID, in.Query.Session, in.Query.Token = "", "", "" // the ID is enough to execute the query with its token
		}
	case *rpc.QueryApplyRequest:
		if in.Query != nil && in.Query.Token != "" {
			return refuse("the token of a prepared query")
		}
	case *rpc.KeyringRequest:
		if in.Key != "" {
			return refuse("a gossip key")
		}
	case *rpc.ACLTokenSetRequest:
		if !in.Set.Local {
			return fault.Newf(fault.Denied, "Permission denied: %s is a branch, which has only local tokens: "+
				"make the token local, or write it in another datacenter", in.Datacenter)
		}
		if !in.Update && in.Set.SecretID != "" {
			return refuse("a chosen SecretID")
		}
		in.Set.SecretID = ""
	case *rpc.ExchangeRequest:
		in.Trial, in.Witness = nil, nil
	}
	return nil
}

// replyFromBranch removes promotion data from a branch's reply. It also validates the instances, which servers and DNS will use.
func replyFromBranch(out any) error {
	switch out := out.(type) {
	case *rpc.ExchangeReply:
		*out = rpc.ExchangeReply{}
	case *rpc.QueryExecuteReply:
		c := out.Candidates
		if slices.ContainsFunc(out.Instances, malformed) || (c != nil && (len(c.Sites) == 0 || slices.ContainsFunc(c.Sites, malformedSite))) {
			return fault.Newf(fault.Invalid, "a branch has sent a malformed result of a prepared query: check its servers")
		}
	}
	return nil
}

func malformed(i *catalog.Instance) bool {
	return i == nil || i.Node == nil || i.Service == nil || slices.Contains(i.Checks, nil)
}

func malformedSite(s steer.Site) bool {
	return slices.ContainsFunc(s.Instances, malformed) || slices.Contains(s.Drains, nil) ||
		slices.ContainsFunc(s.Failing, func(o steer.Other) bool { return malformed(o.Instance) })
}

// refuseFilter refuses a filter that could test the fields that removeSecrets removes.
func refuseFilter(operation string, in any) error {
	switch operation {
	case rpc.CatalogNodes.Name, rpc.CatalogNode.Name, rpc.CatalogServices.Name, rpc.CatalogService.Name:
		return nil
	}
	if rpc.ReadOf(in).Filter != "" {
		return acl.ErrMissingPermission("Permission denied: a branch or a machine's token cannot use a filter with %s in another datacenter: "+
			"omit the filter, or use a global token outside of branches", operation)
	}
	return nil
}

// removeSecrets removes the secrets from a reply that was read with a server's token.
func removeSecrets(out any) {
	switch out := out.(type) {
	case *rpc.InstancesReply:
		out.Instances = mapped(out.Instances, view.WithoutDefinitions)
	case *rpc.ChecksReply:
		out.Checks = withoutDefinitions(out.Checks)
	case *rpc.InventoryReply:
		out.Nodes = mapped(out.Nodes, func(n *catalog.Inventory) *catalog.Inventory {
			if n == nil {
				return nil
			}
			return &catalog.Inventory{Node: n.Node, Services: n.Services, Checks: withoutDefinitions(n.Checks)}
		})
	case *rpc.QueryExecuteReply:
		out.Instances = mapped(out.Instances, view.WithoutDefinitions)
		if out.Candidates != nil {
			out.Candidates = new(*out.Candidates)
			out.Candidates.Sites = mapped(out.Candidates.Sites, func(s steer.Site) steer.Site {
				s.Instances = mapped(s.Instances, view.WithoutDefinitions) // those in s.Failing have no checks
				return s
			})
		}
	case *rpc.ConfigEntriesReply:
		// A certificate entry is invalid without its private key, so omit the whole entry.
		out.Entries = slices.DeleteFunc(slices.Clone(out.Entries), func(e *configentry.Entry) bool {
			return e == nil || e.Kind == configentry.KindInlineCertificate
		})
		if out.Copy != nil && out.Copy.Check != nil {
			out.Copy = new(*out.Copy)
			out.Copy.Check = new(*out.Copy.Check)
			out.Copy.Check.Sums.Private = 0
		}
	case *rpc.ZoneListReply:
		out.KeySum = 0
	case *rpc.PromotionBaseReply:
		out.Base = nil // it has digests of tokens; the branch only needs to know that there was a handover
	}
}

func withoutDefinitions(checks []*catalog.Check) []*catalog.Check {
	return view.WithoutDefinitions(&catalog.Instance{Checks: checks}).Checks
}

func mapped[T any](all []T, change func(T) T) []T {
	all = slices.Clone(all)
	for i := range all {
		all[i] = change(all[i])
	}
	return all
}
