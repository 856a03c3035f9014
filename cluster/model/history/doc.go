// Package history tells which member has which writes. It reads the lineage links, version links and replay links of a
// resource. marsd and marsadm both use it, so that they give the same answer.
//
// A history is a chain of logs. The writer of a log records once which log it continues, and at which offset: its
// lineage. The history of a member is found by following these records back from its position. Two histories are the
// same up to their newest common log, and in that log up to the lower of the two offsets.
//
//	log-1-a ───────────┬───────────> a continues to write
//	        offset 100 └ log-2-b ──> b was made primary by force
//
// # Rules
//
//	situation                                            result
//	both are in the same log                             the one with the lower offset is behind
//	A is in a log that B has left                        A is behind up to the offset at which B left, diverged after it
//	both have left a log, for different ones             diverged
//	two logs with the same number                        diverged
//	a member's copy is another log of that name          diverged where that log begins (link other-log)
//	a log continues another log of the same name         diverged
//	a gap in between                                     behind; only a resync brings the writes of emergency mode
//	a primary has logs that its disk does not have yet   they are its history if they continue from the position of its disk
//	the links of a run of logs are compacted             the run counts as one log, with the name of its first one
//	a link that decides is missing                       unknown, with the name of the link
//
//	a member is designated                               its history is the head: replicas replay nothing else
//	the designated member has no log of its own yet      replicas replay no further than it has
//	no member is designated                              the previous primary is the head while it is in its own log
//	there is no head                                     replicas continue while all histories agree, and stop at a fork
//	a disk was copied from one side of a fork            the replica ignores the other side
//	a former member wrote more after it had left         replicas ignore its logs, except those of the last primary
//
//	a member can still replay a log                      the log is needed
//	a member is before a gap                             it needs the logs up to the gap, and none after it
//	a secondary has diverged                             it needs the logs from the fork on
//	members have a common log                            links are needed from the log before it on
//	a log is in the history of no member                 it is discarded, once the designated primary writes without it
//
// # Logs without a lineage
//
// Older releases and the kernel module record none. The version links of the members then tell the previous log:
//
//	same position, different digests                     diverged; the digest of a link without its predecessor proves nothing
//	a version link with a zero digest                    a gap
//	a host has started a log, its link has not arrived   its link of the previous log gives a lower bound
//	a host has no links from before it joined            links of other hosts with the same digest are used
//
// # Guarantees
//
// It works on a snapshot: no I/O, no clock, no lock. Relate(a, b) and Relate(b, a) agree. Links of different hosts can
// arrive late and in any order; no member is reported as diverged because of that.
//
// # Non-guarantees
//
// Until the log after a gap has a lineage, only the links of its writer describe the logs before the gap. They have to
// arrive in the order in which they were written. When that host is copied from another one, that history is unknown.
package history
