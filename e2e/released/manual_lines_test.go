//go:build e2e

package released

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
)

var (
	typedLine = regexp.MustCompile(`(?m)^\s*(?:\w*[#$] )?(marsadm .*)$`)
	separator = regexp.MustCompile(` && |; `)
	// shellPart is a pipe, a redirection or a comment.
	shellPart = regexp.MustCompile(` +(\||2?>|#).*`)
	// program is the program that marsadm starts, also on a continuation line.
	program  = regexp.MustCompile(` -- .*| \\$`)
	synopsis = regexp.MustCompile(`\[|\.\.\.| (RES|FILE|PATH)\b`)
)

// manualLines returns the arguments of marsadm in the pages of a version and in the examples of its help. A program
// that marsadm starts is replaced by true.
func manualLines(t testing.TB, version string) (lines []string) {
	marsadm := filepath.Join(rig.ReleasedBin(t, version), "marsadm")
	text := rig.Tool(t, "git", "-C", rig.Repository, "grep", "-h", "marsadm ", version, "--", "*.md", ":!*COMMANDS.md")
	commands := releasedInterface(t).commands
	for _, command := range commands {
		help, _ := exec.Command(marsadm, "help", command).Output() // a refused command has no help
		_, example, _ := strings.Cut(string(help), "\nExample:")
		text += example
	}
	for _, m := range typedLine.FindAllStringSubmatch(text, -1) {
		for _, part := range separator.Split(shellPart.ReplaceAllString(program.ReplaceAllString(m[1], " -- true"), ""), -1) {
			line, ok := strings.CutPrefix(part, "marsadm ")
			command, _, _ := strings.Cut(line, " ")
			if ok && !synopsis.MatchString(line) && (slices.Contains(commands, command) || strings.HasPrefix(command, "view-")) {
				lines = append(lines, line)
			}
		}
	}
	if len(lines) < len(commands)/2 {
		t.Fatalf("the manual of %s has only %d command lines", version, len(lines))
	}
	return slices.Compact(slices.Sorted(slices.Values(lines)))
}

// notRun matches the lines that the comparison leaves out.
var notRun = regexp.MustCompile(strings.Join([]string{
	`^set-read-only-devices`,       // the changelog withdraws it
	`-fuse |systemd-|^setup`,       // they change /dev, /etc or systemd of the machine
	`s3://|^join-cluster hosta$`,   // they need a server
	`^notify-test`,                 // it needs a destination
	` alpha$`,                      // they name a node of the demo
	`^set-backup`,                  // it needs a backup node
	`^top|^status --watch`,         // they do not end
	`^bisect|^reset-pool|^set-key`, // they need a history of faults
}, "|"))

// situation is the state in which lines make sense.
type situation struct {
	lines string // regular expression for their beginning
	node  string // on which they are typed: a for hosta
	steps string // lead there from machines without a cluster; see stage.prepare
	again string // if set, these steps come before each line, and all lines share one cluster
}

const (
	alone   = "a create-cluster --ip=10.0.0.1; a START;"
	joined  = alone + "b START; b join-cluster hosta 10.0.0.1 --ip=10.0.0.2; a wait-cluster;"
	third   = "c START; c join-cluster hosta 10.0.0.1 --ip=10.0.0.3; a wait-cluster;"
	created = "a create-resource r0 /dev/vg/r0 r0 4M; a wait-resource r0 is-device; a WRITE;"
	single  = alone + created
	pair    = joined + created + "b join-resource r0 /dev/vg/r0; b SYNCED;"
	pooled  = "a create-resource r0 --size 4M --on hosta,hostb; a WRITE;"
	db      = "a create-resource db --size 4M --on hosta,hostb;"
	marked  = "a set-retention r0 1h; a mark r0 before-upgrade; a mark r0 before-cleanup; a WRITE;"
	stored  = "a set-archive r0 /archive 7d --interval=1s; a archive wait r0; a mark r0 before-upgrade; a WRITE; a archive wait r0; a backup r0 /backup;"
	voters  = "a set-voters hosta hostb hostc;"
	offsite = "a set-target offsite /archive;"
	keyed   = "a archive key /; a set-target offsite /archive --key /writer.key;" // also writes restore.key
	shipped = "a set-archive r0 offsite 7d --interval=1s; a archive wait r0; a mark r0 before-upgrade; a WRITE; a archive wait r0;"
	same    = ";" // a value of again
)

// situations has the situation of each line: the first one that matches.
var situations = []situation{
	{`create-cluster|create-uuid`, "a", "", ""},
	{`join-cluster.*3$`, "c", alone + "c START", ""},
	{`join-cluster`, "b", alone + "b START", ""},
	{`merge-cluster(-check)? `, "a", alone + "x SECRET; x create-cluster --ip=10.0.0.4; x START", ""},
	{`validate`, "a", "a PLAIN", same},
	{`apply .*--wait`, "a", joined + "a PLAIN", same},
	{`apply`, "a", joined + third + offsite + "a EXAMPLE", same},
	{`export|get-voters|get-auto-failover`, "a", pair + third + voters + "a set-auto-failover r0 on --max-loss=5s", same},
	{`set-voters`, "a", joined + third, same},
	{`set-auto-failover`, "a", pair + third + voters, ""},
	{`set-target .*--key`, "a", alone + "a archive key /etc/mars/keys", ""},
	{`set-target`, "a", alone, ""},
	{`(archive|restore) .*offsite .*--key restore.key`, "a", joined + created + keyed + shipped, same},
	{`archive check offsite`, "a", single + offsite + shipped, same},
	{`set-(address|filesystem|mount|units)|start-service`, "a", single, same},
	{`set-(archive|retention)-wish`, "a", single + offsite, same},
	{`drain`, "a", pair, ""},
	{`failback`, "a", pair + "a drain hosta", ""},
	{`leave-cluster --host`, "a", alone + third + "c STOP", ""},
	{`leave-cluster`, "b", joined, ""},
	{`lowlevel-(set|delete)`, "a", alone + "a lowlevel-set-host-ip hostz 10.0.0.7", same},
	{`create-resource spare`, "a", joined + "a evacuate hostb", ""},
	{`create-resource db`, "a", joined, ""},
	{`create-resource|rotate-secret$|set-admission`, "a", alone, ""},
	{`join-resource r0|activate-guest`, "b", joined + created + "b wait-cluster", ""},
	{`deactivate-guest`, "b", joined + created + "b activate-guest r0", ""},
	{`join-resource r1`, "b", joined + "a create-resource r1 /dev/vg/r1; a wait-resource r1 is-device; b wait-cluster", ""},
	{`wait-resource r1|invite`, "a", single + "a create-resource r1 /dev/vg/r1", same},
	{`join-resource db`, "c", joined + third + db, ""},
	{`move db`, "a", joined + third + db, ""},
	{`evacuate hostc`, "a", alone + third, same},
	{`move|evacuate|set-copies`, "a", joined + third + pooled, ""},
	{`rehearse r0 --timeout`, "b", pair + "b set-retention r0 1h; b set-protection r0 on", ""},
	{`(rehearse|resize) db|add-volume db wal --size`, "a", joined + db, same},
	{`\S+ db`, "a", alone + "a create-resource db --size 4M --copies 1", ""},
	{`delete-resource`, "a", single + "a secondary r0; a down r0; a leave-resource r0", ""},
	{`leave-resource|set-replay `, "b", pair + "b down r0", ""},
	{`primary --force`, "b", pair + "b pause-fetch r0", ""},
	{`failover`, "b", pair, "a wait-cluster; a primary r0; a secondary r0; b wait-cluster"},
	{`primary|invalidate|fake-sync`, "b", pair, ""},
	{`secondary|resize|add-volume|set-block-size|mark r0 \S+$`, "a", single, same},
	{`set-retention`, "a", single, "a set-retention r0 0 --force"},
	{`remove-volume`, "a", single + "a add-volume r0 wal /dev/vg/wal", ""},
	{`set-disk`, "a", single + "a ALIAS", same},
	{`set-protection`, "b", pair + "b set-retention r0 1h", ""},
	{`set-connect-pref-list`, "a", pair + third, same},
	{`rewind|timeline|snapshot .*--at`, "a", single + marked, "a wait-resource r0 is-device; a WRITE"},
	{`mark`, "a", single + marked, ""},
	{`clone`, "a", joined + created + marked, ""},
	{`snapshot-delete`, "a", single + "a snapshot r0 before-upgrade; a snapshot r0 mon; a snapshot r0 rescue; a snapshot r0 test", same},
	{`archive|restore|set-archive r0 off`, "a", joined + created + stored, same},
	{`backup|set-archive|log-|cron|wait-resource r0 is-device|admit-clients`, "a", single, same},
	{`close-device`, "b", pair + "b open-device r0", ""},
	{`open-device`, "b", pair, ""},
	{`pause-|disconnect|down|detach`, "b", pair, "a up r0; b up r0; b wait-cluster"},
	{`resume-|connect|up|attach`, "b", pair, "b down r0"},
	{`delete-file`, "a", alone + "a set-link yes userspace/backup-done", ""},
	{`set-traffic-limit .* hostb`, "a", joined, same},
	{`get-verify-interval`, "a", single + "a set-verify-interval r0 7d", same}, // the changelog has the new default
	{`set-`, "b", pair, "b set-replay-delay r0 1"},
	{``, "b", pair, same},
}

// refused matches the lines that the released version refuses in their situation. All others have to succeed.
var refused = regexp.MustCompile(`^(up r9|set-replay r0 12|set-voters a b c|check)|--at (11m|10:42)`)

// excludesNode matches the lines after which the cluster admits only invited nodes. The changelog has their upgrade step.
var excludesNode = regexp.MustCompile(`^leave-cluster --host`)

// needsConsent matches the lines that lose data in their situation, or begin a directory target without a key. The
// changelog has their upgrade step.
var needsConsent = regexp.MustCompile(`^(delete-resource db|backup |set-archive |set-target )`)
