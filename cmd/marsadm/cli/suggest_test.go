package cli

import (
	"strings"
	"testing"
)

func TestNearMisses(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	const snapshots = "list snapshots or snapshot-list"
	for typed, want := range map[string]string{
		"delete-snapshot r0 s": "snapshot-delete", "rm_snap r0 s": "snapshot-delete", "delete snapshot r0 s": "snapshot-delete",
		"delete-snapshto r0 s": "snapshot-delete", "snapshot delete r0 s": "snapshot-delete", "snapshot r0 delete s": "snapshot-delete",
		"snapshot list": snapshots, "snapshot r0 list --dry-run": snapshots, "list-snapshots": snapshots,
		"list-resources": "list resources", "ls": "list resources", "ls pools": "list pools", "nodes": "list nodes",
		"rollback r0": "rewind", "rolback r0": "rewind", "zfs rollback r0": "rewind", "help rollback": "rewind",
		"delete-volume r0 wal": "remove-volume", "delete-mark r0 m": "mark --delete", "verify stop r0": "verify-stop",
		"lvextend r0": "resize", "scrub r0": "verify", "r0 primary": "primary", "veiw": "view", "primry r0": "primary",
		"join":     "join-cluster or join-resource",
		"nonsense": "", "archive list": "", "up r9": "", "snapshot r0 nightly --dry-run": "",
	} {
		said := r.run(strings.Fields(typed)...).err
		_, got, _ := strings.Cut(said, "did you mean ")
		if got, _, _ = strings.Cut(got, "?"); got != want {
			t.Errorf("%s: suggests %q, want %q\n%s", typed, got, want, said)
		}
	}
}

func TestOtherNamesAreNoCommands(t *testing.T) {
	for _, s := range knownSpellings() {
		if s.name != s.command && findVerb(s.name) != nil {
			t.Errorf("%s is a command itself", s.name)
		}
	}
}
