// Package message publishes the errors, warnings and notes of marsd in the tree, so that each node can show them. A
// message has a text for people, and a reason for programs: a code with arguments.
//
// The link msg-KEY has the text. For most messages the key is all that a program needs. The others also have the link
// reason-KEY, which begins with the two stamps of its message:
//
//	msg-err-disk    -> REAL LAMPORT disk of r0 on hosta: read disk /dev/vg/r0: input/output error; ...
//	reason-err-disk -> REAL LAMPORT disk-error cause="read disk /dev/vg/r0: input/output error"
//
// These keys always have a reason. Of the codes of a key, the first one that applies is published. reason.go describes
// the codes and their arguments.
//
//	needed-connection-with-P  WrongSecret, TimedOut, OtherAddress, OtherNode, Refused, Other; each with Cause
//	err-tree                  NoInodes, TreeFull, TreeFails, TreeHangs, TreeSlow (the code in treefault*.go)
//	err-fenced                Fenced (package failover)
//	wrn-old-secret            OldSecret (oldsecret.go)
//	err-broken-link           BrokenLinks
//	err-disk                  DiskError
//	err-disk-state            DiskDown (package diskstate)
//	inf-disk-reserve          DiskReserve (likewise)
//	err-dead-device           DeadDevice
//	err-emergency             EmergencyLimit, Other; each with Cause
//	inf-fetch                 EmergencyLimit, NoSpace, NoSource
//	wrn-fetch-stalled         TimedOut, Other
//	wrn-log-refetch           NoSource with the log as Path
//	inf-sync-start            Queued, Other
//
// A producer writes, for example:
//
//	msgs[key] = Message{Text: text, Reason: DiskError.With(Cause, err.Error())}
//	msgs[key] = Message{Text: text, Reason: Reason{Code: Queued}}
//
// # Guarantees
//
// A reason counts only for the message with the same stamps. So the two links can arrive in any order, and a reason
// that a node has left before a downgrade says nothing about its later messages.
//
// Publishing what is already published writes nothing.
//
// # Non-guarantees
//
// A newer release can publish a code that this one does not know; readers treat it like Other. They do the same while
// only the text of a changed message has arrived. An argument that does not fit into a link is left
// out, except that Cause is shortened.
package message
