package model

import "time"

// The figures of the rules.
const (
	// localLimit and remoteLimit are the times within which a DNS query is answered (G1).
	localLimit  = 100 * time.Millisecond
	remoteLimit = 500 * time.Millisecond
	// freshLimit is the greatest age of an answer without the stale mark (R1, R3).
	freshLimit = 2 * time.Second
	// staleLimit is how long a name may stay stale while a current server can be reached (R3).
	staleLimit = 5 * time.Second
	// lostAfter is how long the names of a datacenter are stale before it is lost (R2).
	lostAfter = 5 * time.Second
	// backAfter is how long they are current before it counts again (R2).
	backAfter = 10 * time.Second
	// quietAfter is the time without a change after which agents agree (R4).
	quietAfter = 20 * time.Second
	// saveLimit is how long a name may take to reach the disk.
	saveLimit = time.Second
	// followLimit is how long an agent certainly stays subscribed to a name that is not asked for.
	followLimit = 5 * time.Minute
)

// CheckTTL is the TTL of the checks in Record.Reports.
const CheckTTL = 4 * time.Second

// The tolerances of the model.
const (
	// transit covers the way of a heartbeat or a change from a leader over a follower, the WAN and a
	// relay to a client, and the 100 ms between two scenes.
	transit = 300 * time.Millisecond
	// sceneGap is how late the record may show an election, because raft's state is read only that often.
	sceneGap = 100 * time.Millisecond
	// verdictSlack is how late a verdict of R2 may come. The rule names no clock, so an agent may look at
	// its datacenters once a second.
	verdictSlack = time.Second
	// noWaitLimit is the time for an answer that passes over a lost datacenter. It leaves room for round
	// trips to the other datacenters, and none for a timeout.
	noWaitLimit = 350 * time.Millisecond
	// reviveLimit is how long the leader may take to see that a failed agent answers again. R5 has no
	// figure: the agent gets staleLimit to find a server, and the leader as much to probe it.
	reviveLimit = 2 * staleLimit
	// buryLimit is how long the leader may take to mark a dead machine, by the stated limit of R5.
	buryLimit = 6 * time.Second
	// syncLimit is how long an agent may take to tell the leader that a TTL has expired.
	syncLimit = time.Second
)

// The windows that follow from the figures and tolerances.
const (
	fresh   = freshLimit + transit
	catchUp = staleLimit + transit
	surely  = fresh + lostAfter + verdictSlack // silence after which a datacenter must be lost
)
