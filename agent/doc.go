// Package agent manages the services and checks of this node.
//
// Local registers services and checks from configuration files and the HTTP API, persists those from the HTTP API, and runs the
// checks. Its Syncer copies them to the servers' catalog. The leader manages the serfHealth check and the service "consul" of
// servers, so this package ignores them.
//
// # Synchronisation
//
// The agent is the authority for its node, and the catalog is a copy. The copy can fall behind because a write fails, and it can
// change without the agent, for example when a snapshot is restored. The agent therefore keeps no queue of changes. It keeps the
// desired state (type state), and a flag, synced, on each entry. Removed entries stay in goneServices and goneChecks until they are
// deregistered.
//
// The invariant is that no local change is lost: a change clears synced, and a write sets it only if the entry still has the value
// that was sent. Values are replaced and never modified, so state.done compares pointers to find that out. The one exception is a
// change to a check's output alone, which waits for a timer (see checkEntry).
//
// One goroutine, Syncer.run, makes one call at a time, so the servers apply the changes in order. Each round is a pass:
//
//  1. Some passes begin with a comparison (anti-entropy). It reads the node from the leader, clears synced wherever the catalog
//     differs, and marks the entries that only the catalog has for removal. A comparison happens at the start, about once a minute,
//     and on request, as after a leader change. It reads in pages. If it fails, the pass still sends the changes; see
//     comparisons.allowWrites.
//  2. state.jobs turns the pending work into jobs, in this order: service removals, the node, services with their checks, other
//     checks, and check removals.
//  3. Syncer.write sends the jobs in batches, and records the result of each.
//
// A job has one of three results:
//
//   - Accepted. The entry is synced.
//   - Refused, because ACLs deny it, it is invalid, or it refers to something that does not exist. Sending it again at once would not
//     help, so the entry is marked both synced and refused. The next comparison or registration retries it, and a denial brings that
//     comparison forward. Syncer.retryDenied first tries the agent token for denied removals and check results. If a failure still
//     cannot be written, it deregisters the service, so that DNS does not return a failed instance.
//   - Failed for any other reason, such as a missing leader. The entry stays unsynced, and the pass is retried with backoff.
//
// An HTTP request that registers something waits for the pass that sends its change, and then for this agent's DNS to show the change.
// If the servers refuse the change, the request rolls it back and returns the error. If they do not answer within syncWait, the
// request succeeds, and a later pass sends the change. Further requests then skip the wait until a pass succeeds.
//
// For example, a check turns critical, and a pass sends that status. While the call is in flight, the check passes again. The servers
// accept the job, but the entry no longer has the value that was sent. It stays unsynced, and the next pass sends the passing status.
package agent
