package cli

import (
	"errors"
	"io"
	"strings"
	"testing"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
)

func (r *rig) apply(file string) result {
	r.env.Stdin = strings.NewReader(file)
	return r.run("apply", "-")
}

func TestApplyWithoutDifferenceTakesNoTurn(t *testing.T) {
	r := currentPair(t, "hosta")
	r.put("defaults/apply-turn-hostb -> apply @-1\n" + `defaults/unfinished-apply -> {"host":"hostb","resources":["db"]} @-1`)
	r.startDaemon("")
	before := r.state()
	if res := r.apply("resources: {r0: {size: 64M}}"); res.code != ExitDone {
		t.Errorf("%+v", res)
	}
	if changed := changes(before, r.state()); strings.Contains(changed, "defaults/") {
		t.Errorf("it has touched a turn or a record:\n%s", changed)
	}
}

// While a person is asked, another apply gets the turn. If that changes the differences, the question is repeated.
func TestQuestionHoldsNoTurn(t *testing.T) {
	r := currentPair(t, "hosta")
	r.startDaemon("")
	s := r.session("apply", "hosta", io.Discard, io.Discard)
	s.Tree = r.tree()
	s.Timeout = control.DefaultOptions().Timeout
	questions := 0
	s.Prompt = func(string) bool {
		questions++
		if schema.Turn.Of("hosta").Exists(r.tree()) {
			t.Fatal("the command has the turn during its question")
		}
		if res := r.apply("resources: {r0: {retention: 1h}}"); res.code != ExitDone {
			t.Errorf("the other command: %+v", res)
		}
		return false
	}
	const file = "resources: {r0: {retention: 2h}, db: {size: 1M, archive: {target: t, keep: 1d}}}"
	_, err := ops.Apply(t.Context(), s.Session, []byte(file))
	if _, refused := errors.AsType[*refusal.Error](err); !refused || questions != 2 {
		t.Errorf("%d questions, want 2 and a refusal: %v", questions, err)
	}
	if schema.Placed.Of("db").Exists(r.tree()) {
		t.Error("db is created against the answer")
	}
	if out := r.run("status").out; !strings.Contains(out, "apply on hosta has failed, and leaves work for db") {
		t.Errorf("status conceals that a part of the file is missing:\n%s", out)
	}
}
