package ops

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

func TestRecordOutlastsOtherCommands(t *testing.T) {
	s, _ := halfCreated(t, new(transcript))
	w := newWorker(s)
	for _, step := range []struct{ name, file, scope, pending, failing, want string }{
		{"a failure", "a", "db web mail", "db web mail", "db web", "[a][db web]"},
		{"another file without work", "b", "wiki", "", "", "[a][db web]"},
		{"another file with work", "b", "wiki", "wiki", "", "[a][db web]"},
		{"a second failure", "b", "wiki", "wiki", "wiki", "[b][wiki][a][db web]"},
		{"a refused repetition", "b", "wiki", "", "wiki", "[b][wiki][a][db web]"},
		{"a part of the work", "c", "db", "db", "", "[b][wiki][a][web]"},
		{"the first file without that resource", "a", "db mail", "", "", "[b][wiki]"},
		{"the second file under another name", "d", "wiki", "wiki", "", ""},
	} {
		job := task{
			link:    schema.UnfinishedApply,
			args:    []string{step.file},
			scope:   strings.Fields(step.scope),
			pending: strings.Fields(step.pending),
			begins:  step.pending != "",
		}
		var outcomes []ApplyOutcome
		for _, name := range job.scope {
			o := ApplyOutcome{Resource: name}
			if strings.Contains(step.failing, name) {
				o.Err = errors.New("no space")
			}
			outcomes = append(outcomes, o)
		}
		w.record(t.Context(), job)(outcomes)
		got := ""
		for _, c := range job.link.Get(w.Tree).All() {
			got += fmt.Sprintf("%v%v", c.Args, c.Resources)
			if !c.Failed {
				t.Errorf("after %s, %v seems to run", step.name, c.Args)
			}
		}
		if got != step.want {
			t.Fatalf("after %s: %s, want %s", step.name, got, step.want)
		}
	}
}

func TestRefusedRestoreLeavesNoRecord(t *testing.T) {
	declined := StoredResource{Resource: "db", Err: errors.New("the command was not confirmed")}
	leavesRecord := func(due ...StoredResource) bool {
		s, _ := halfCreated(t, new(transcript))
		end := newWorker(s).recordRestore(t.Context(), RestoreSource{}, due, due)
		end([]ApplyOutcome{{Resource: declined.Resource, Err: declined.Err}})
		return schema.UnfinishedRestore.Exists(s.Tree)
	}
	if leavesRecord(declined) {
		t.Error("a restore that has begun nothing counts as unfinished")
	}
	if !leavesRecord(declined, StoredResource{Resource: "web"}) {
		t.Error("a partial restore counts as finished")
	}
}

func TestRestoreWithLossIsFinished(t *testing.T) {
	restore := task{pending: []string{"db", "web"}}
	left := restore.left([]ApplyOutcome{{Resource: "db", Err: lossError("db", 4096)}})
	if !slices.Equal(left, []string{"web"}) {
		t.Errorf("%v are left, want only web", left)
	}
}

func TestRecordFitsIntoLink(t *testing.T) {
	many := append(slices.Repeat([]string{"resource"}, 1000), "last")
	wants := map[string]map[string]string{"resource": {"size": "1G"}, "last": {"copies": "3"}}
	for file, want := range map[string]string{"/short": `"last":{"copies":"3"}`, strings.Repeat("/long", 1000): `"host":"a"`} {
		text := task{link: schema.UnfinishedApply}.encode([]schema.UnfinishedCommand{{Host: "a", Args: []string{file}, Resources: many, Wants: wants}})
		if len(text) > symlinktree.MaxNewValue || !strings.Contains(text, want) || !strings.Contains(text, `"last"],`) || !strings.Contains(text, `"partial"`) {
			t.Errorf("the link has %d bytes, and should have %s and the last resource: %s", len(text), want, text)
		}
	}
}
