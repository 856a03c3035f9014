package adm

import (
	"strings"
	"testing"
)

// TestCompleteVolumes: completion offers the volumes of a resource in the form that each command takes.
func TestCompleteVolumes(t *testing.T) {
	r := newRig(t, "hostb")
	r.use("pair", "lacks-wal")
	for line, want := range map[string]string{
		"add-volume r0 ":                     "wal",
		"remove-volume r0 w":                 "wal",
		"resize r0.":                         "r0.wal",
		"set-disk r0 w":                      "wal=",
		"join-resource r0 /disk ":            "wal=",
		"add-volume r0 wal --from-resource ": "r0",
		"primary r0.":                        "",
	} {
		out := r.run(append([]string{"__completeNoDesc"}, strings.Split(line, " ")...)...).out
		if got, _, _ := strings.Cut(out, ":"); strings.TrimSpace(got) != want {
			t.Errorf("%q: offers %q, want %q", line, got, want)
		}
	}
}
