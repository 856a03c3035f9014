package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mars/cluster/status"
	"mars/internal/testkit/testutil"
	"mars/internal/testkit/treetext"
)

// elsewhere has the conditions that marsadm why finds in no tree of testdata, and the tests that cover them.
var elsewhere = map[string]string{
	"space-free": "check/small-root.txt", // needs an option
	"behind":     "check/warning.txt", "backlog": "check/warning.txt",
	"primary-replaced": "TestLostPrimary", "primary-replaced-ahead": "TestLostPrimary", "primary-replaced-behind": "TestLostPrimary", "primary-replaced-alone": "TestLostPrimary",
	"tree-unwritable": "TestOwnTreeFault", "daemon-awaited": "TestNewPeer", // they need the lock file of marsd
	"disk-exchanged-primary": "e2e TestAdvicePrimaryDisk", "disk-exchanged-last": "e2e TestAdvicePrimaryDisk",
	"key-differs": "e2e TestAdviceTrust", "key-revoked": "e2e TestAdviceTrust", "own-key-revoked": "e2e TestAdviceTrust",
	"links-refused": "e2e TestAdviceTrust", "many-links": "e2e TestAdviceTrust", "protection-holds": "e2e TestAdviceTrust",
	"kept-state-full": "e2e TestAdvicePreResyncSnapshotFull", "shorter-by-sync": "e2e TestAdviceShorterWay",
	"sync-copies-missing": "TestSyncModeLacksMember",
	"notify-failing":      "e2e TestAdviceNotifyFailing",
	"target-differs":      "e2e TestAdviceTargetDiffers",
	"target-unshared":     "status/target-directories.txt", // only status shows it
	"checksums-missing":   "e2e TestAdviceChecksumsMissing",
	"copy-changed":        "e2e TestAdviceScrubChecksums",
	"content-changed":     "e2e TestAdviceScrubChecksums",
	"mark-not-kept":       "e2e TestAdvicePITR",
	"former-device-open":  "e2e TestDeleteUnderClient",
	"create-unfinished":   "why/create-unfinished.txt", // of a second resource
	"pool-broken":         "e2e TestAdvicePools", "pool-low": "e2e TestAdvicePools", "pool-disk-unused": "e2e TestAdvicePools",
	"pool-disk-failed": "e2e TestAdvicePools", "pool-order-unfinished": "e2e TestAdvicePools",
	"clone-running": "e2e TestAdviceClone", "clone-incomplete": "e2e TestAdviceClone",
	"move-unfinished": "e2e TestAdvicePools", "pool-disk-awaited": "e2e TestPoolInterrupted",
	"pool-copy-stopped": "e2e TestAdviceCopyStopped", "copies-not-spread": "e2e TestAdviceCopies", "evacuated": "resource/copies.txt",
	"restore-running": "e2e TestAdviceRestore", "restore-incomplete": "e2e TestAdviceRestore",
	"protected-removed":   "e2e TestAdviceProtectedRemoved",
	"last-copy-elsewhere": "e2e TestAdviceLastCopy",
	"last-copy":           "e2e TestAdviceLastCopy", "snapshot-dir-missing": "e2e TestAdviceMissingDirectory",
	"network-saturated": "status/network-saturated.txt",                             // only status shows it
	"old-trust":         "status/unpinned.txt", "backup-node": "e2e TestBackupNode", // only status shows them
}

// eachTree calls visit for each tree of the views, why and check in testdata.
func eachTree(t *testing.T, visit func(file, node string, r *rig)) {
	files, err := filepath.Glob("testdata/*/*.txt")
	must(t, err)
	for _, file := range files {
		if kind := filepath.Base(filepath.Dir(file)); kind != "view" && kind != "why" && kind != "check" {
			continue
		}
		_, parts := treetext.ReadParts(t, file)
		node := "hosta"
		if len(parts) > 0 && strings.HasPrefix(parts[0].Head, "node ") {
			node = strings.TrimPrefix(parts[0].Head, "node ")
		}
		r := newRig(t, node)
		for i, p := range parts {
			switch word, args, _ := strings.Cut(p.Head, " "); word {
			case "use":
				_, more := treetext.ReadParts(t, "testdata/base/"+args+".txt")
				r.put(more[0].Body)
			case "put":
				r.put(p.Body)
			case "run":
				if !strings.HasPrefix(parts[max(0, i-1)].Head, "run") { // else the tree has not changed
					visit(file, node, r)
				}
			}
		}
	}
}

// A backup node never becomes primary, so no condition advises that, whichever secondary of a tree is one.
func TestBackupNodeIsNoSuccessor(t *testing.T) {
	testutil.Long(t)
	eachTree(t, func(file, node string, r *rig) {
		links := r.run("tree").out
		designated, _ := os.Readlink(filepath.Join(r.root, "resource-r0/primary"))
		for _, backup := range []string{"hosta", "hostb", "hostc"} {
			if designated == backup || regexp.MustCompile(`log-\d+-`+backup).MatchString(links) {
				continue // it is or was primary
			}
			r.put("todo-global/backup-" + backup + " -> r0")
			var doc whyDocument
			_ = json.Unmarshal([]byte(r.run("why", "r0", "--json").out), &doc) // the tree can lack r0
			failover := regexp.MustCompile(`on ` + backup + `\b[^.]*marsadm (primary|failover)`)
			for _, e := range doc.Reasons {
				if !strings.HasPrefix(e.Next, "on ") {
					e.Next = "on " + node + ": " + e.Next
				}
				if failover.MatchString(e.Effect + ". " + e.Next) {
					t.Errorf("%s: %s advises that the backup node %s takes over: %s. %s", file, e.Condition, backup, e.Effect, e.Next)
				}
			}
			r.put("todo-global/backup-" + backup + " -> .deleted")
		}
	})
}

// TestConditionsAreFound runs marsadm why on all trees of testdata: each condition of the table is found, and has a
// next step.
func TestConditionsAreFound(t *testing.T) {
	testutil.Long(t)
	found := make(map[string]bool)
	eachTree(t, func(file, _ string, r *rig) {
		var doc whyDocument
		if res := r.run("why", "r0", "--json"); res.code != ExitDone || json.Unmarshal([]byte(res.out), &doc) != nil {
			return // the tree has no r0
		}
		var all statusDocument
		if res := r.run("status", "r0", "--json"); res.code != ExitDone || json.Unmarshal([]byte(res.out), &all) != nil {
			t.Errorf("%s: marsadm status fails: %s", file, res.err)
			return
		}
		for _, e := range doc.Reasons {
			found[e.Condition] = true
			if e.Level != status.Info.String() && !slices.ContainsFunc(all.Problems, func(p status.Problem) bool { return p.Condition == e.Condition }) {
				t.Errorf("%s: status does not report %s: %s", file, e.Condition, e.Text)
			}
			if (e.Level != status.Info.String() && e.Next == "") || strings.ContainsAny(e.Text+e.Effect+e.Next, "{}") {
				t.Errorf("%s: the next step is missing, or a placeholder is left: %+v", file, e)
			}
		}
	})
	for _, c := range status.Conditions {
		if found[c.Name] == (elsewhere[c.Name] != "") {
			t.Errorf("%s: found here: %v, elsewhere: %q", c.Name, found[c.Name], elsewhere[c.Name])
		}
	}
}

// TestMergedCommandsAreAccepted: marsadm status gives a list of resources only to verbs that accept one. Each verb that
// a condition advises for a resource is checked.
func TestMergedCommandsAreAccepted(t *testing.T) {
	advised := regexp.MustCompile(`marsadm ([a-z-]+)(?: --[a-z-]+)* \{res\}`)
	withoutLists := []string{"join-resource", "create-resource", "rehearse", "timeline", "rewind", "add-volume", "clone"} // as in cluster/status/group.go
	for _, c := range status.Conditions {
		for _, m := range advised.FindAllStringSubmatch(c.Action+" "+c.Effect, -1) {
			v := findVerb(m[1])
			if v == nil || v.res == noRes || (v.single || v.newResource) != slices.Contains(withoutLists, v.name) {
				t.Errorf("%s advises %q: the verb is unknown, or status is wrong about its RES word", c.Name, m[0])
			}
		}
	}
}
