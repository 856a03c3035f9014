package main

// spelledOut has the text that the page of the conditions shows for a placeholder whose name would tell a reader
// nothing. A key is the name of the placeholder. With the name of a condition in front, it applies only to that row.
var spelledOut = map[string]string{
	// Placeholders for a name or a number.
	"behind":                    "MEMBER",
	"best":                      "BEST_REPLICA",
	"desired":                   "DESIRED_SETTING",
	"differ":                    "COUNT",
	"done":                      "PERCENTAGE",
	"free":                      "AMOUNT",
	"have":                      "PRESENT_SIZE",
	"keep":                      "WINNER",
	"last":                      "NODE",
	"leaver":                    "LEAVING_NODE",
	"left":                      "AMOUNT",
	"lose":                      "LOSER",
	"losedisk":                  "LOSER_DISK",
	"loses":                     "DIVERGED_WRITES",
	"lost":                      "PRIMARY",
	"lostdisk":                  "PRIMARY_DISK",
	"memberdisk":                "MEMBER_DISK",
	"missing":                   "AMOUNT",
	"on":                        "NODE",
	"opens":                     "COUNT",
	"own":                       "FORMER_SETTING",
	"places":                    "TOTAL",
	"right":                     "OTHER_NODE",
	"sourcedisk":                "PRIMARY_DISK",
	"taker":                     "SUCCESSOR",
	"took":                      "DURATION",
	"verb":                      "COMMAND",
	"volumedisk":                "VOLUME_DISK",
	"words":                     "ENTRIES",
	"wrong":                     "NODE",
	"backup-old cause":          "DURATION",
	"copy-in-other-pool wanted": "DESIRED_POOL",
	"former-device-open former": "RES",
	"move-removing keeper":      "STAYING_NODE",
	"release-differs own":       "OWN_VERSION",
	"release-differs older":     "OLDER_NODE",
	"retention-short wanted":    "DURATION",
	"shorter-by-sync changed":   "CHANGED_SIZE",
	"shorter-by-sync log":       "LOG_SIZE",

	// Placeholders for a part of a sentence, which the finder of the condition words by the cause.
	"choice": "The action promotes a member that has all volumes. If there is none, it " +
		"continues with the volumes that the designated primary has",
	"course": "shrinks or stays the same",
	"defect": "is unreadable in RANGES",
	"does":   "is rolling the device back, or is undoing an interrupted rollback",
	"end":    "was interrupted or has failed",
	"event": "failed over from OLD_PRIMARY to NEW_PRIMARY because OLD_PRIMARY was " +
		"unreachable, or had a disk or log failure. The message gives the upper limit of the data loss",
	"fill":      "PERCENT % full, with AMOUNT left",
	"how":       "was made primary by force or has created the resource again",
	"needed":    "COUNT other members",
	"promotion": "MEMBER cannot be promoted, or only without the volumes that it lacks",
	"range":     "the window covers TIME_RANGE",
	"rates":     "PRIMARY writes WRITE_RATE, and the network carries NETWORK_RATE",
	"repair":    "The message tells how to repair the file system",
	"saved": "if a member has saved the lost writes, the message names their amount and the " +
		"files",
	"sides":                "Each of SIDES has writes that another side lacks",
	"use":                  "unused, in use or mounted",
	"what":                 "move (or cancelled move)",
	"where":                "The log is missing or unreadable on HOST, or damaged at its source, too",
	"archive-behind lacks": "has no recovery point, or ends AGE ago",
	"backlog-grows outcome": "at these rates MEMBER will not catch up. The message estimates when the space " +
		"for logs on PRIMARY will be full",
	"backlog-remains outcome": "at these rates MEMBER will have caught up in DURATION, or will not catch up",
	"copies-missing hint": "The action adds a replica if one is needed and can be added. Otherwise it " +
		"shows the states of the present ones",
	"copies-not-spread hint": "The action adds a replica if one is needed and can be added. Otherwise it " +
		"shows the states of the present ones",
	"copy-in-other-pool hint": "The message tells how to move the copy, or why it cannot move yet",
	"delete-unfinished hint": "if nothing is deleted yet and the resource has members, the action cancels " +
		"the deletion. Otherwise it completes the deletion",
	"drain-overdue hint": "the action takes the next step: it fails its resources over, replaces its " +
		"copies, or removes the node",
	"leave-unfinished hint": "if MEMBER is still a member, the action cancels the removal. Otherwise it " +
		"deletes the remaining links and logs",
	"old-secret-stays repair":          "Make the file and its directory writable, or replace the file",
	"opener-silent state":              "reserved or open read-only",
	"primary-without-disk-ahead lacks": "REPLICA lacks writes of PRIMARY, or may lack them",
	"replay-damaged-source where":      "The log is damaged at its source, too",
	"split-brain-empty sides":          "SIDES have writes that PRIMARY lacks",
	"voter-removed hint": "The action replaces the voter if another node is available. Otherwise add or " +
		"start a node first",
	"wish-differs own": "(retention or archive) PRESENT_SETTING",
}
