package schema

import (
	"time"

	"mars/internal/format/value"
)

// NBD clients that can reconnect, and the content that they have seen.
var (
	Epoch = ofMember("resource-R/actual-H/epoch", stampOrZero, marsd, Ours,
		"when the content that H has served last went back in time, by a rollback or a loss of writes. A handover passes it on; missing: 0")
	Client = ofMemberKey("resource-R/actual-H/client-ADDR", stampOrZero, marsd, Ours,
		"a client at this address has had the device in this epoch, and has not closed it. A primary in another epoch refuses the address. "+
			"0.000000001 is no epoch: unflushed writes of the client can be gone. 0.000000002 counts as the epoch of H until `reconnect-by`")
	UnflushedBoot = ofMember("resource-R/local-H/unflushed-boot", text, marsd, EndsWithMember,
		"the boot in which such clients can have writes that are not durable; since version 0.5")
	FlushedAt = ofMember("resource-R/actual-H/flushed-at", jsonType[Flushed]("JSON object"), marsd, Ours,
		"in mode `sync`, H answers no further write of such a client before the confirming members have a record after `at`. "+
			"It counts if it is newer than a valid `capability` of H, and `runs` has the link `run` of each other member; since version 0.6. "+
			"From version 0.7 on, without voters it counts for a member only until 60 s after the time in `leases`")
	LeaseRequest = ofMember("resource-R/actual-H/lease-request", stampOrZero, marsd, Ours,
		"the time by the clock of H at which it has last asked the primary for a lease on `flushed-at`; 0: it needs none. Since version 0.7")
	Leases = ofMember("resource-R/local-H/leases", jsonType[GrantedLeases]("JSON object"), marsd, EndsWithMember,
		"the leases that H has granted in `flushed-at`, for the next marsd in the same boot; since version 0.7")
	ReconnectBy = ofMember("resource-R/local-H/reconnect-by", stampOrZero, marsd, EndsWithMember,
		"until when H admits the idle clients of the previous primary, by the clock of H; since version 0.7")
	MemberRun = ofMember("resource-R/actual-H/run", stampOrZero, marsd, Ours,
		"since when marsd has served R on H without a crash, a reboot or a stop of more than 30 s; only if R has had mode `sync`. Since version 0.6. "+
			"From version 0.7 on, H also begins a new run to return its lease")
	AbsentClients = ofMember("resource-R/actual-H/absent-clients", textOrNone, marsd, Ours,
		"the processes that have lost their connection to a socket of H, and count in `open-count`")
	RefusedClients = ofMember("resource-R/actual-H/refused-clients", textOrNone, marsd, Ours,
		"the processes and addresses that H refuses, because they have had the device in another epoch")
	ClientsToRestart = ofMember("resource-R/actual-H/clients-to-restart", textOrNone, marsd, Ours,
		"the processes that H has refused since `admit-clients`, which admits no process of another epoch; since version 0.8")
	AdmitClients = ofResource("resource-R/defaults/admit-clients", onOff, by("admit-clients, failover --admit-clients"), Ours,
		"all members forget the absent addresses from before the stamp of this link, and stop counting such processes")
	Lossless = ofMember("resource-R/todo-H/lossless", onOff, by("failover"), Ours,
		"the failover to H keeps all flushed writes, so the epoch stays. It counts if it is newer than the link `primary`")
)

// Flushed is the value of the link FlushedAt.
type Flushed struct {
	At   string                 `json:"at"`             // a position in a log of the primary
	Runs map[string]value.Stamp `json:"runs,omitempty"` // the link MemberRun of each other member
	// Leases has the link LeaseRequest of each member that has one; since version 0.7.
	Leases map[string]value.Stamp `json:"leases,omitempty"`
}

// GrantedLeases is the value of the link Leases.
type GrantedLeases struct {
	Boot     string                  `json:"boot"`
	Members  int                     `json:"members"` // for how many a FLUSH waits until the leases have expired
	ByMember map[string]GrantedLease `json:"by_member,omitempty"`
}

// GrantedLease is the lease of one member.
type GrantedLease struct {
	Request value.Stamp   `json:"request"` // its link LeaseRequest
	Run     value.Stamp   `json:"run"`     // its link MemberRun
	Expiry  time.Duration `json:"expiry"`  // since the boot
}
