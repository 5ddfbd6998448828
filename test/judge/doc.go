// Package judge is the simulation of "make simulate". It runs whole agents in an in-memory network and in fake time, and checks the
// product's promises while operators' commands meet faults.
//
// Draw turns a seed into a Plan (plan.go): a layout of one to four datacenters, and rounds of steps. kinds.go lists the steps. They are
// faults (faults.go, disks.go, hosts.go, links.go, upstreams.go), commands (commands.go, partial.go) and longer episodes
// (episodes.go, promotions.go, keyring.go, life.go).
//
// Run follows a plan (rounds.go). Meanwhile writers change objects of many kinds (objects.go, ledger.go), and a name server
// changes a secondary zone (source.go). After each round all faults end, and settle.go checks the promises that report.go names.
//
// In half of the plans the catalogs change too (workload.go, steering.go), and every agent is asked for every form of name (names.go,
// reverse.go, askers.go). The run records what is true (truth.go), and package model judges the answers by it.
// Half of those plans also read the steered port (proxies.go). In all of them an operator waits for drains (waits.go).
//
// In three quarters of the plans the code of "consul init" and "consul enroll" builds the cluster (founding.go). Its servers are then
// replaced and revoked (life.go), its sites are rebuilt (rebuilds.go), and former servers are switched on again (formers.go). Extra
// machines (asides.go) enrol and are revoked during the faults, and the root is replaced (enrolment.go, enrolment_check.go).
// The status must report a site that an unfinished command has left without a server (missing_sites.go).
//
// Three episodes stage accidents that chance would not reach. One of three servers starts from any earlier image of its machine
// (images.go). Client agents leave and return while their servers restart (reboots.go). A site misses a new root, and first meets a
// rebuild from a lost snapshot (missed_root.go).
//
// Other episodes recover servers with peers.json (recoveries.go), and some of these make a second history (rivals.go, marks.go).
// Without such a cause, no server may refuse another one, stop or give way (stillness.go). Wrong wall clocks (clocks.go) and data
// without a lineage (upgrades.go) try to provoke that. Lists that take all turns (turns.go) or shares of memory
// (large_lists.go) must break no promise either.
//
// Four episodes change addresses and roles (G6). Servers exchange their addresses (exchanges.go). Empty servers wait beside a survivor
// (replacements.go). A client agent restarts in another datacenter, and a server restarts as a client agent (conversions.go).
//
// Four episodes let a datacenter meet a second cluster of the same name, from which it must stay apart (neighbour.go,
// neighbour_steps.go). Five others take ordinary steps that must give no wrong answer, such as the leave of an only server (slips.go).
//
// A third of the plans with several datacenters give one of them a far or a narrow uplink, and begin with calls across it (paths.go).
// views.go measures how long the names across it are stale, and rates.go has the limits for the sum of all runs.
//
// Some writers rename objects and move nodes under running drains (renames.go). Two programs in each datacenter contend for a lock
// (locks.go, locks_check.go), and others race for a key or block on a prefix (keys.go). The states of a datacenter's servers are compared
// with each other and with a snapshot (states.go).
//
// The agents start through test/lab, as those of the scenarios do. The judge repairs an agent only as the manual tells an operator to
// (astray.go, claims.go, rebuilds.go). stranded.go and secrets.go check two stated limits between datacenters.
//
// DrawShort starts close to a rare event instead (plan_short.go), and Shrink removes the steps that a failure does not need. Package
// test/simrun runs a plan under the overlay of test/replay, which also fixes the order of goroutines and the agents' own random numbers.
package judge
