package cli

import (
	"io"
	"strings"
	"testing"
)

// TestCompleteVolumes: completion offers the volumes of a resource in the form that each command takes.
func TestCompleteVolumes(t *testing.T) {
	r := newRig(t, "hostb")
	r.use("pair", "lacks-wal")
	r.vars["MARS_ROOT"], r.vars["MARS_NODE"] = r.root, r.node
	for line, want := range map[string]string{
		"add-volume r0 ":                     "wal",
		"remove-volume r0 w":                 "wal",
		"resize r0.":                         "r0.wal",
		"set-disk r0 w":                      "wal=",
		"join-resource r0 /disk ":            "wal=",
		"add-volume r0 wal --from-resource ": "r0",
		"primary r0.":                        "",
	} {
		var out strings.Builder
		Run(t.Context(), append([]string{"__completeNoDesc"}, strings.Split(line, " ")...), &out, io.Discard, r.env)
		if got, _, _ := strings.Cut(out.String(), ":"); strings.TrimSpace(got) != want {
			t.Errorf("%q: offers %q, want %q", line, got, want)
		}
	}
}
