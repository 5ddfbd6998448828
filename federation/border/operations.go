package border

import "consul.internal/rpc"

// class says whether and how an operation crosses the border of a branch.
//
//	class        from a branch                               to a branch
//	public       without a token                             without a token
//	names        with the hub's DNS token                    with an alias
//	replication  with the hub's replication token            with an alias
//	ofHub        the hub answers, whichever site is asked    with an alias
//	management   refused                                     with an alias
//	closed       refused                                     refused
//
// A machine's local token borrows its server's DNS token for the class names, towards any datacenter.
// fields.go removes or refuses the fields that must not cross.
type class uint8

const (
	unlisted class = iota // refused like closed; a test fails until the operation is listed
	public
	names
	replication
	ofHub
	management
	closed
)

// classOf returns the class of an operation, and lists every operation. Before you add an operation to a class other than
// closed, check its request and reply for secrets.
func classOf(operation string) class {
	switch operation {
	case rpc.StatusLeader.Name, rpc.StatusPeers.Name, rpc.StatusPrimary.Name, rpc.CatalogDatacenters.Name,
		rpc.CoordinateDatacenters.Name, rpc.EnrolWatch.Name, rpc.StatusContact.Name:
		return public

	case rpc.CatalogNodes.Name, rpc.CatalogNode.Name, rpc.CatalogServices.Name, rpc.CatalogService.Name, rpc.CatalogInventory.Name,
		rpc.HealthService.Name, rpc.HealthNode.Name, rpc.HealthChecks.Name, rpc.HealthState.Name,
		rpc.CoordinateNodes.Name, rpc.CoordinateNode.Name, rpc.QueryExecute.Name, rpc.QueryExecuteRemote.Name:
		return names

	case rpc.ACLPolicyList.Name, rpc.ACLRoleList.Name, rpc.ConfigList.Name, rpc.ZoneList.Name, rpc.ZoneFetch.Name,
		rpc.PromotionBase.Name:
		return replication

	case rpc.ACLResolve.Name, rpc.PromotionExchange.Name:
		return ofHub

	case rpc.CatalogRegister.Name, rpc.CatalogDeregister.Name, rpc.CatalogHeartbeat.Name, rpc.CatalogOverview.Name,
		rpc.CatalogSummary.Name, rpc.CatalogAssignVirtual.Name, rpc.CoordinateUpdate.Name, rpc.HistoryList.Name,
		rpc.ExternalStatus.Name, rpc.EventFire.Name, rpc.RemovalFind.Name, rpc.RemovalMass.Name, rpc.HealthSingleTags.Name,
		rpc.KeyApply.Name, rpc.KeyGet.Name, rpc.KeyList.Name, rpc.KeyNames.Name, rpc.KeyFind.Name, rpc.TxnApply.Name,
		rpc.TxnRead.Name,
		rpc.SessionCreate.Name, rpc.SessionDestroy.Name, rpc.SessionRenew.Name, rpc.SessionGet.Name, rpc.SessionList.Name,
		rpc.QueryApply.Name, rpc.QueryGet.Name, rpc.QueryList.Name, rpc.QueryExplain.Name,
		rpc.DrainPreview.Name, rpc.DrainStart.Name, rpc.DrainCancel.Name, rpc.DrainList.Name, rpc.DrainArrival.Name,
		rpc.InquireDatacenter.Name, rpc.LookupsSite.Name, rpc.LookupsAsk.Name,
		rpc.RevisionList.Name, rpc.RevisionGet.Name, rpc.RevisionUndo.Name,
		rpc.ConfigGet.Name, rpc.IntentionGet.Name, rpc.IntentionList.Name, rpc.IntentionCheck.Name, rpc.ZoneRecords.Name,
		rpc.ZoneUnanswered.Name,
		rpc.PoolKeyring.Name, rpc.PoolForceLeave.Name, rpc.PoolFlushDNS.Name, rpc.ForgetDatacenter.Name,
		rpc.AcceptDatacenter.Name, rpc.FederationStatus.Name, rpc.FederationOverview.Name, rpc.OperatorUsage.Name,
		rpc.OperatorDisconnected.Name, rpc.OperatorSetup.Name, rpc.CAStatus.Name,
		rpc.RaftStats.Name, rpc.RaftCompare.Name, rpc.RaftConfiguration.Name, rpc.RaftRemovePeer.Name,
		rpc.RaftTransferLeader.Name, rpc.AutopilotGet.Name, rpc.AutopilotSet.Name, rpc.AutopilotHealth.Name,
		rpc.AutopilotState.Name, rpc.RaftForks.Name,
		rpc.EnrolInvite.Name, rpc.EnrolCancel.Name, rpc.EnrolRevoke.Name, rpc.EnrolOutlook.Name, rpc.ObjectList.Name,
		rpc.ACLTokenSet.Name, rpc.ACLTokenClone.Name, rpc.ACLTokenDelete.Name, rpc.ACLTokenGet.Name, rpc.ACLTokenList.Name,
		rpc.ACLPolicyGet.Name, rpc.ACLRoleGet.Name, rpc.ACLLacks.Name, rpc.ACLPermitted.Name, rpc.ACLReplication.Name,
		rpc.ACLBlock.Name, rpc.ACLUnblock.Name, rpc.ACLBlockList.Name, rpc.ACLTokenUsers.Name:
		return management

		// Only the primary performs these writes.
	case rpc.ACLBootstrap.Name, rpc.ACLPolicySet.Name, rpc.ACLPolicyDelete.Name, rpc.ACLRoleSet.Name, rpc.ACLRoleDelete.Name,
		rpc.ConfigApply.Name, rpc.IntentionApply.Name, rpc.EnrolReplaceRoot.Name, rpc.TSIGCreate.Name,
		rpc.TSIGDelete.Name,
		rpc.ZoneApply.Name, rpc.ZoneDelete.Name, rpc.ZoneAccept.Name, rpc.ZoneDetach.Name, rpc.ZoneOvertake.Name,
		rpc.ZoneNotify.Name, rpc.ZoneUpdate.Name, rpc.RevisionUndoRecords.Name:
		return closed
		// These operations carry credentials, or concern features that a branch lacks.
	case rpc.ACLLogin.Name, rpc.ACLLogout.Name, rpc.ACLMethodSet.Name, rpc.ACLMethodDelete.Name, rpc.ACLMethodGet.Name,
		rpc.ACLMethodList.Name, rpc.ACLBindingSet.Name, rpc.ACLBindingDelete.Name, rpc.ACLBindingGet.Name,
		rpc.ACLBindingList.Name, rpc.TSIGList.Name, rpc.Promote.Name, rpc.ChangePreview.Name,
		rpc.CARoots.Name, rpc.CASign.Name, rpc.CAConfigGet.Name, rpc.CAConfigSet.Name, rpc.CASecondary.Name, rpc.CAForget.Name,
		rpc.CADropRoots.Name, rpc.OIDCOffers.Name, rpc.OIDCBegin.Name, rpc.OIDCFinish.Name:
		return closed
		// Agents use these operations among themselves.
	case rpc.CatalogSync.Name, rpc.ExternalTake.Name, rpc.ExternalReport.Name, rpc.PoolPing.Name, rpc.PoolConnected.Name,
		rpc.ACLBlockDigests.Name, rpc.RaftPledge.Name, rpc.RaftDemote.Name, rpc.RaftLeave.Name, rpc.RaftSum.Name,
		rpc.RaftHistory.Name, rpc.EnrolAdmit.Name, rpc.InquireServer.Name, rpc.MaintenanceArrival.Name, rpc.LookupsReport.Name:
		return closed
	}
	return unlisted
}
