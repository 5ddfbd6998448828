package rpc

import (
	"reflect"
	"time"
)

// Operation is a type-erased Method. Receivers use it to decode requests, and routers use it to
// decide whether a request may be retried.
type Operation struct {
	Name string
	// Idempotent operations may be sent again after an unknown outcome.
	Idempotent bool
	Takes      time.Duration // extra time beyond the standard call timeouts; see Method.Takes
	// NewIn and NewOut return an empty request and an empty reply.
	NewIn, NewOut func() any
}

// Operation returns the type-erased form of m.
func (m Method[Req, Resp]) Operation() Operation {
	return Operation{
		Name: m.Name, Idempotent: m.Idempotent, Takes: m.Takes,
		NewIn:  func() any { return new(Req) },
		NewOut: func() any { return new(Resp) },
	}
}

// Contract is a set of operations, keyed by name.
type Contract map[string]Operation

// Add registers op under its name.
func (c Contract) Add(op Operation) { c[op.Name] = op }

// All returns every operation. An operation not listed here cannot be called over the network.
func All() Contract {
	c := Contract{}
	for _, op := range []Operation{
		CatalogRegister.Operation(),
		CatalogDeregister.Operation(),
		CatalogHeartbeat.Operation(),
		CatalogSync.Operation(),
		CatalogDatacenters.Operation(),
		CatalogNodes.Operation(),
		CatalogServices.Operation(),
		CatalogService.Operation(),
		CatalogNode.Operation(),
		CatalogInventory.Operation(),
		CatalogOverview.Operation(),
		CatalogAssignVirtual.Operation(),
		CoordinateUpdate.Operation(),
		CoordinateNodes.Operation(),
		CoordinateNode.Operation(),
		CoordinateDatacenters.Operation(),
		HealthService.Operation(),
		HealthNode.Operation(),
		HealthChecks.Operation(),
		HealthState.Operation(),
		StatusLeader.Operation(),
		StatusPeers.Operation(),
		StatusContact.Operation(),
		OperatorSetup.Operation(),
		PoolKeyring.Operation(),
		PoolForceLeave.Operation(),
		PoolFlushDNS.Operation(),
		PoolPing.Operation(),
		PoolConnected.Operation(),
		OperatorDisconnected.Operation(),
		ForgetDatacenter.Operation(),
		Promote.Operation(),
		PromotionExchange.Operation(),
		PromotionBase.Operation(),
		AcceptDatacenter.Operation(),
		FederationStatus.Operation(),
		FederationOverview.Operation(),
		OperatorUsage.Operation(),
		RaftPledge.Operation(),
		RaftStats.Operation(),
		RaftDemote.Operation(),
		RaftLeave.Operation(),
		RaftHistory.Operation(),
		RaftForks.Operation(),
		RaftSum.Operation(),
		RaftCompare.Operation(),
		RaftConfiguration.Operation(),
		RaftRemovePeer.Operation(),
		RaftTransferLeader.Operation(),
		AutopilotGet.Operation(),
		AutopilotSet.Operation(),
		AutopilotHealth.Operation(),
		AutopilotState.Operation(),
		QueryApply.Operation(),
		QueryGet.Operation(),
		QueryList.Operation(),
		QueryExplain.Operation(),
		QueryExecute.Operation(),
		QueryExecuteRemote.Operation(),
		DrainPreview.Operation(),
		ChangePreview.Operation(),
		ACLTokenUsers.Operation(),
		DrainStart.Operation(),
		ZoneApply.Operation(),
		ZoneDelete.Operation(),
		ZoneList.Operation(),
		ZoneRecords.Operation(),
		ZoneFetch.Operation(),
		ZoneAccept.Operation(),
		ZoneDetach.Operation(),
		ZoneOvertake.Operation(),
		ZoneNotify.Operation(),
		ZoneUnanswered.Operation(),
		ZoneUpdate.Operation(),
		TSIGCreate.Operation(),
		TSIGDelete.Operation(),
		TSIGList.Operation(),
		ObjectList.Operation(),
		EnrolInvite.Operation(),
		EnrolCancel.Operation(),
		EnrolRevoke.Operation(),
		EnrolReplaceRoot.Operation(),
		EnrolOutlook.Operation(),
		EnrolAdmit.Operation(),
		EnrolWatch.Operation(),
		DrainCancel.Operation(),
		DrainList.Operation(),
		DrainArrival.Operation(),
		MaintenanceArrival.Operation(),
		InquireDatacenter.Operation(),
		InquireServer.Operation(),
		LookupsReport.Operation(),
		LookupsSite.Operation(),
		LookupsAsk.Operation(),
		ExternalTake.Operation(),
		ExternalReport.Operation(),
		ExternalStatus.Operation(),
		KeyApply.Operation(),
		KeyGet.Operation(),
		KeyList.Operation(),
		KeyNames.Operation(),
		TxnApply.Operation(),
		TxnRead.Operation(),
		SessionCreate.Operation(),
		SessionDestroy.Operation(),
		SessionRenew.Operation(),
		SessionGet.Operation(),
		SessionList.Operation(),
		CatalogSummary.Operation(),
		HistoryList.Operation(),
		RemovalFind.Operation(),
		RemovalMass.Operation(),
		HealthSingleTags.Operation(),
		RevisionList.Operation(),
		RevisionGet.Operation(),
		RevisionUndo.Operation(),
		RevisionUndoRecords.Operation(),
		StatusPrimary.Operation(),
		KeyFind.Operation(),
		EventFire.Operation(),
		ConfigApply.Operation(),
		ConfigGet.Operation(),
		ConfigList.Operation(),
		IntentionApply.Operation(),
		IntentionGet.Operation(),
		IntentionList.Operation(),
		IntentionCheck.Operation(),
		CARoots.Operation(),
		CASign.Operation(),
		CAConfigGet.Operation(),
		CAConfigSet.Operation(),
		CADropRoots.Operation(),
		CASecondary.Operation(),
		CAForget.Operation(),
		CAStatus.Operation(),
		ACLBootstrap.Operation(),
		ACLResolve.Operation(),
		ACLLacks.Operation(),
		ACLReplication.Operation(),
		ACLPermitted.Operation(),
		ACLBlock.Operation(),
		ACLUnblock.Operation(),
		ACLBlockList.Operation(),
		ACLBlockDigests.Operation(),
		ACLTokenSet.Operation(),
		ACLTokenClone.Operation(),
		ACLTokenDelete.Operation(),
		ACLTokenGet.Operation(),
		ACLTokenList.Operation(),
		ACLPolicySet.Operation(),
		ACLPolicyDelete.Operation(),
		ACLPolicyGet.Operation(),
		ACLPolicyList.Operation(),
		ACLRoleSet.Operation(),
		ACLRoleDelete.Operation(),
		ACLRoleGet.Operation(),
		ACLRoleList.Operation(),
		ACLMethodSet.Operation(),
		ACLMethodDelete.Operation(),
		ACLMethodGet.Operation(),
		ACLMethodList.Operation(),
		ACLBindingSet.Operation(),
		ACLBindingDelete.Operation(),
		ACLBindingGet.Operation(),
		ACLBindingList.Operation(),
		ACLLogin.Operation(),
		ACLLogout.Operation(),
		OIDCOffers.Operation(),
		OIDCBegin.Operation(),
		OIDCFinish.Operation(),
	} {
		c.Add(op)
	}
	return c
}

// For returns the datacenter that the request is addressed to; "" means the receiver's local datacenter.
func (t *Target) For() string { return t.Datacenter }

// Read returns o. It lets ReadOf find the options in any request that embeds ReadOptions.
func (o *ReadOptions) Read() *ReadOptions { return o }

// DatacenterOf returns the datacenter that a request names, or "".
func DatacenterOf(in any) string {
	if t, ok := in.(interface{ For() string }); ok {
		return t.For()
	}
	return ""
}

// ReadOf returns a request's ReadOptions, or nil if the request is not a read.
func ReadOf(in any) *ReadOptions {
	if r, ok := in.(interface{ Read() *ReadOptions }); ok {
		return r.Read()
	}
	return nil
}

func (t *Target) expectData(id string) { t.DataID = id }

// ExpectData sets Target.DataID in a request. The request then fails if the receiver's ACLs and config entries have a different
// origin, as after a rebuild of its datacenter.
func ExpectData(in any, id string) {
	if t, ok := in.(interface{ expectData(string) }); ok {
		t.expectData(id)
	}
}

// DataChecked returns a reply's ReadMeta if the server has verified the request's Target.DataID, and nil if it has not.
func DataChecked(out any) *ReadMeta {
	if m := MetaOf(out); m != nil && m.DataChecked {
		return m
	}
	return nil
}

// MetaOf returns the ReadMeta of a reply, or nil if it has none.
func MetaOf(out any) *ReadMeta {
	if m, ok := out.(interface{ Meta() *ReadMeta }); ok {
		return m.Meta()
	}
	return nil
}

type targetedRequest interface{ target() *Target }

// TokenOf returns the token of a request, or "".
func TokenOf(in any) string {
	if t, ok := in.(targetedRequest); ok {
		return t.target().Token
	}
	return ""
}

// WithToken returns a shallow copy of a request with another token. The request must embed Target.
func WithToken(in any, token string) any {
	clone := reflect.New(reflect.TypeOf(in).Elem())
	clone.Elem().Set(reflect.ValueOf(in).Elem())
	clone.Interface().(targetedRequest).target().Token = token
	return clone.Interface()
}
