package schema

// Scrubs, which compare the copies of a resource.
var (
	Verify = ofResource("resource-R/verify", verifyOrder, marsdAnd("verify, verify-stop"), Ours,
		"the last request for a scrub of R. The primary carries it out if TOKEN is higher than that in `verify-run`. In the mode `force` "+
			"the content of HOST wins. Versions before 0.8 also let it win a tie, so the mode `repair` names no HOST. "+
			"The mode `scheduled` is a repair that marsd has requested itself; since version 0.8")
	VerifyInterval = ofResource("resource-R/verify-interval", verifyInterval, by("set-verify-interval"), Ours,
		"the primary starts a scrub so many seconds after the last request; 0: never. Up to version 0.7, a missing link means never")
	VerifyRunning = ofResource("resource-R/verify-run", verifyRun, marsd, Ours,
		"the request that the primary carries out or has finished last. Members read RANGES, or everything, at the barrier with the token MARK")
	Verified = ofMember("resource-R/verified-H", verifyVerdict, marsd, Ours|Expires,
		"what the primary has concluded about the copy of H, when that was last proven equal, and where it is known to differ. A resync that "+
			"compares the whole disk replaces it by the difference of the primary. A difference stays when H leaves")
	Differed = ofMember("resource-R/differed-H", position, marsd, Ours|Expires,
		"the recovery points of H before this position can have wrong content, because a scrub has found its copy different")
	VerifyScanning = ofMember("resource-R/actual-H/verify-scan", verifyScan, marsd, Ours,
		"how much of its disk H has read at the barrier with the token MARK, and the digest of all of it")
	VerifyOnly = ofMember("resource-R/actual-H/verify-only", jsonType[LogLengths]("JSON object"), marsd, Ours,
		"logs of H that begin with so many bytes of scrub barriers. These count as no writes in a split brain")
	RepairKept = ofMember("resource-R/actual-H/repair-kept", text, marsdAnd("cron"), Ours,
		"the token of the last repair for which H has kept sectors whose correct content is undecided; only versions before 0.8 write it")
	RepairUndoable = ofMember("resource-R/actual-H/repair-undo", jsonType[RepairUndo]("JSON object"), marsdAnd("cron"), Ours,
		"whose overwritten sectors H has kept in its last repair, and why not all of them; since version 0.6")
	RepairWaits = ofMember("resource-R/actual-H/repair-waits", text, marsd, Ours,
		"the members for whose content the repair of the primary H waits")
	RepairFile = ofMemberKey("resource-R/local-H/repair-TOKEN", file, marsd, 0,
		"the sectors that a repair has overwritten. `cron` deletes it after `--keep-backup-hours`")
	DigestsFile = ofMember("resource-R/local-H/verify-digests", file, marsd, EndsWithMember,
		"a digest of each chunk of the disk of H, while a scrub runs")

	VerifyAgreed = ofResource("resource-R/verify-agreed", text, marsd, Ours,
		"which members store scrub checksums; only the versions 0.6 and 0.7 write and read it")
	ContentChanged = ofMember("resource-R/actual-H/content-changed", contentChange, marsd, Ours,
		"where the copy of H has contradicted the scrub checksums of an earlier version, and no member had the verified content")
	EditSign = ofMember("resource-R/actual-H/edit-sign", stamp, marsd, Ours,
		"when H has seen a sign that another program has written its closed disk. It counts until a later scrub has proven the copy "+
			"equal; since version 0.8")
	CopiedFrom = ofMember("resource-R/actual-H/copied-from", jsonType[CopyOrigin]("JSON object"), marsd, Ours,
		"the source of the initial sync or the last full resync of H; since version 0.6")
	CopyAsIs = ofMember("resource-R/todo-H/copy-as-is", onOff, by("invalidate"), Ours,
		"1: the resync of H copies the primary even where that contradicts its scrub checksums; only the versions 0.6 and 0.7 write and read it")
	AgreedFile = ofMember("resource-R/local-H/agreed", file, marsd, EndsWithMember,
		"the scrub checksums of the versions 0.6 and 0.7, until block checksums have replaced them")
	NextAgreedFile = ofMember("resource-R/local-H/agreed-new", file, marsd, EndsWithMember,
		"a temporary file of the versions 0.6 and 0.7")
	ClosedDiskFile = ofMember("resource-R/local-H/agreed-writes", file, marsd, EndsWithMember,
		"the fingerprint that reveals an edit of the closed disk, and the chunks that were written since `agreed`")
	ScannedFile = ofMember("resource-R/local-H/agreed-scan", file, marsd, EndsWithMember,
		"a temporary file of the versions 0.6 and 0.7")
)

var (
	verifyOrder = record(Format{Syntax: "TOKEN,MODE,HOST", tolerant: true}, parseVerifyOrder)
	verifyRun   = newType(Format{Syntax: "TOKEN,MODE,HOST,PHASE,BEGAN,MARK,TRIES,POSITION,RANGES[,KEY,KEYONLY]", tolerant: true},
		parseVerifyRun, VerifyRun.String)
	verifyScan = record(Format{Syntax: "MARK,STATE,READ,TOTAL,SIZE,UNREADABLE,DIGEST, then REASON,TEXT or CHECKED,HEALED", tolerant: true},
		parseVerifyScan)
	verifyInterval = verifyIntervalType()

	contentChange = newType(Format{Syntax: "FOUND,BYTES,COUNT,RANGES", tolerant: true}, parseChange, formatChange)
	verifyVerdict = newType(
		Format{Syntax: "TOKEN,OUTCOME,EQUAL,REPAIRED,KIND,FOUND,BYTES,UNREADABLE,COUNT,RANGES,REASON,TEXT", tolerant: true},
		parseVerifyVerdict, VerifyVerdict.String)
)

// LogLengths has a number of bytes for logs of one writer, by their numbers.
type LogLengths map[int]int64

// DefaultVerifyInterval is the number of seconds between two scrubs of a resource without the link VerifyInterval.
const DefaultVerifyInterval = 30 * 24 * 60 * 60

func verifyIntervalType() *valueType[int64] {
	t := number(Format{Syntax: "number, then any text; missing: 30 days"}, checkLeadingInt)
	t.missing = DefaultVerifyInterval
	return t
}
