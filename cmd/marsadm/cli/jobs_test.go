package cli

import (
	"strings"
	"testing"

	jobs "mars/cluster/model/job"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// answerJob is the part of the simulated marsd that runs jobs. The restore point fail-CODE fails with that code.
func answerJob(tree *symlinktree.Tree, e symlinktree.Entry) (isJob, acted bool) {
	call, isJob := jobs.ReadCall(e.Path, e.Value)
	if !isJob || call.Reply.Get(tree).Final() {
		return isJob, false
	}
	a := schema.JobAnswer{State: schema.JobDone, Text: `{"source":"hostb","at":"log-000000001-hosta,512","time":"2026-11-23T11:40:00.5Z",` +
		`"size":67108864,"data":5242880,"written":4096,"before":"log-000000001-hosta,4096"}`}
	switch code, fails := strings.CutPrefix(call.Request.Args, `{"name":"fail-`); {
	case fails:
		a = schema.JobAnswer{State: schema.JobFailed, Code: strings.TrimSuffix(code, `"}`), Text: "no luck"}
	case call.Request.Kind == string(jobs.RestorePoint):
		a.Text = `{"at":"log-000000001-hosta,4096"}`
	case call.Request.Kind == string(jobs.WriteBack):
		a.Text = `"log-000000001-hosta,4096"`
	}
	_ = tree.Set(call.Reply.To(a))
	return true, true
}

// The advice after a failed job follows from its code.
func TestJobAdvice(t *testing.T) {
	t.Parallel()
	r := newRig(t, "hosta")
	r.use("pair")
	r.startDaemon("")
	for _, c := range []struct{ code, hint string }{
		{"error", `"marsadm why r0"`},
		{"no-moment", `"marsadm timeline r0"`},
		{"in-use", "unmount the device"},
		{"unsupported", "systemctl reload marsd"},
		{"later", "no luck"},
	} {
		res := r.run("mark", "r0", "fail-"+c.code, "--json")
		if res.code != 1 || !strings.Contains(res.out, c.hint) || !strings.Contains(res.out, `"precondition"`) {
			t.Errorf("%+v: exit code %d: %s%s", c, res.code, res.out, res.err)
		}
	}
}
