package plan

import (
	"time"

	"mars/cluster/model/member"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// The code in record*.go decides how a member changes the role record, in which the voters store the primary of a
// resource and its standbys. These changes are the steps of automatic failover. The package has no I/O and no clock.
//
// The holder is the member that the record names as primary. It enrols a standby by adding it to the record.

// RecordFacts is all that Decide knows.
type RecordFacts struct {
	Node   string
	Record schema.RoleRecord
	RecordTreeState
	RecordReplica
	Members []RecordMember // the other ones
	Calls   RecordCalls
	Stop    RecordStop
	Deposed bool // this node has lost the primary role, and still has users
	Claimed bool // Claims of the last Plan

	Confirmed  logfile.Position // this member has confirmed the logs of the holder up to here
	Waited     bool             // the lease of the predecessor has ended
	Failed     bool             // this member asks for an automatic failover
	QuorumAge  time.Duration    // for so long the voters have not failed to answer
	Candidates []schema.Standby // of the last Plan

	// MajoritySilence is the time since this node has heard a majority of the voters, without its own voter.
	MajoritySilence time.Duration
}

// RecordTreeState is what the tree tells.
type RecordTreeState struct {
	Now           symlinktree.Stamp
	Settings      schema.FailoverSettings
	SettingsStamp symlinktree.Stamp
	Limits        schema.RoleLimits
	Primary       string
	Designation   symlinktree.Stamp // of the link primary
	LossAccepted  bool              // an administrator has forced that designation
	OtherBranch   bool              // the designated member has diverged from this one
	Claim         schema.Claim
	ClaimStamp    symlinktree.Stamp      // 0: there is no request
	HolderLeft    bool                   // the holder is no member any more
	Drained       []string               // the members that may be switched off
	Ranks         map[string]member.Rank // of each member as a standby

	HolderDiskFails bool // the holder has released the primary role in a live handover, and its disk has failed
	InUse           bool // the device of the holder has a user
}

// RecordReplica is the state of this member.
type RecordReplica struct {
	Instance   uint64
	Unfit      string           // why it could not be promoted
	Replayed   logfile.Position // its engine has read or written the log up to here
	Torn       int64            // the length of that log, if it ends inside the next record
	Logging    bool             // it serves as primary, and writes a log
	MayServe   bool             // it logs, begins to, or has users from an earlier marsd
	Promotes   bool             // the planner would make it primary now
	NeedsAlone bool             // it is about to change the content in a way that no standby may continue
	DiskFails  bool             // it is designated, and its disk has failed
	Remembers  bool             // its next marsd will know that the resource has a role record

	// RestingEnd is the end of all its writes, while a failed disk keeps it from logging; zero: that end is not certain.
	RestingEnd logfile.Position
}

// RecordMember is what this node knows of another member.
type RecordMember struct {
	schema.Standby
	RecordReturn
	Unfit    string
	Has      logfile.Position
	Unheard  time.Duration        // since its last heartbeat
	Failure  schema.TakeoverCause // of a holder
	Failing  time.Duration        // since when it has had a Failure
	Silence  time.Duration        // since the heartbeat of its last lease grant
	Reported bool                 // it has sent a report
	Lag      time.Duration        // the age of the oldest durable write that the member lacks
	WriteLag time.Duration        // Lag, with the time that the holder has needed to fsync that write
	CaughtUp bool                 // it has all writes from before it became a candidate
	HeldOff  bool                 // it has failed a short time ago

	ChangesLog bool          // it has a complete log, which it fsyncs before it fetches the next one
	Standstill time.Duration // since it has last received a part of the log
	Away       time.Duration // for so long it has been Unfit, or not Reported
}

func (f *RecordFacts) member(node string) (RecordMember, bool) {
	for _, m := range f.Members {
		if m.Node == node {
			return m, true
		}
	}
	return RecordMember{}, false
}

// RecordPlan is what a member has to do now.
type RecordPlan struct {
	Next *schema.RoleRecord // to swap in; nil: the record stays
	// Suspects is set if the plan rests on what this node has heard from its peers. The voters must have answered just before.
	Suspects bool
	// Asks is set if the member has to read the record from the voters again.
	Asks bool
	// SendsLog is set while a stopping holder has to stay, so that a member gets the rest of its log.
	SendsLog bool
	// Claims is set while the member is about to be promoted. It confirms no further writes.
	Claims bool
	// Candidates are the members for which the holder waits as for standbys, so that they can be enrolled.
	Candidates []schema.Standby
	Excluded   map[string]string // why each other member cannot be a standby
}
