package cli

import (
	"strings"
	"testing"
)

func TestSnapshotAsPointInTime(t *testing.T) {
	const early, late = ` -> {"at":"log-000000001-hosta,0"}`, ` -> {"at":"log-000000001-hosta,4096"}`
	r := pairRig(t, "hosta", "resource-r0/mark-m -> 1795409841.000000000,log-000000001-hosta,4096\n")
	for _, link := range []string{"hosta/snapshot-m" + early, "hosta/snapshot-15m" + early, "hosta/snapshot-two" + early,
		"hostb/snapshot-two" + late, "hostb/snapshot-far" + late, `hosta/timeline -> {"keep":3600}`,
		`hosta/snapshot-lost -> {"at":"log-000000001-hosta,0","ended":"space"}`} {
		r.put("resource-r0/actual-" + link)
	}
	r.startDaemon("")
	for words, want := range map[string]string{
		"snapshot r0 x --at=m":        "m means the restore point",
		"snapshot r0 x --at=r0@m":     "",
		"snapshot r0 x --at=two":      "",
		"snapshot r0 x --at=15m":      "is a snapshot and a time",
		"snapshot r0 x --at=far":      "run it on hostb",
		"rewind r0 --to=two":          "r0@two@hosta or r0@two@hostb",
		"rewind r0 --to=r0@two@hostb": "",
		"rewind r0 --to=lost":         "has ended",
		"rewind r0 --to=r0@none":      "no member has the snapshot",
	} {
		if got := r.run(strings.Fields(words + " --dry-run")...).err; !strings.Contains(got, want) || (want == "" && got != "") {
			t.Errorf("%s says %q, want %q", words, got, want)
		}
	}
	for words, want := range map[string]string{"list s": "snapshots settings :4", "list marks r": "r0 :4", "rewind r0 --to f": "far :4"} {
		if got := r.complete(strings.Fields(words)...); got != want {
			t.Errorf("%s is completed to %q, want %q", words, got, want)
		}
	}
}
