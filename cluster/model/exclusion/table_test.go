package exclusion

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"mars/internal/testkit/memtree"
)

var update = flag.Bool("update", false, "write the table into docs/reference/OPERATIONS.md")

// Each pair has a verdict and a reason, and the manual shows the verdicts.
func TestTable(t *testing.T) {
	text := "| starts |"
	for _, runs := range kinds() {
		text += fmt.Sprintf(" %s |", runs)
	}
	text += "\n|" + strings.Repeat("---|", len(kinds())+1) + "\n"
	for _, starts := range kinds() {
		text += fmt.Sprintf("| %s |", starts)
		for _, runs := range kinds() {
			rule := decide(starts, runs)
			if rule.Verdict == "" || rule.Reason == "" {
				t.Errorf("%s during %s has no rule", starts, runs)
			}
			text += fmt.Sprintf(" %s |", rule.Verdict)
		}
		text += "\n"
	}
	const page, begin, end = "../../../docs/reference/OPERATIONS.md", "<!-- table -->\n", "<!-- end -->"
	old, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	head, rest, _ := strings.Cut(string(old), begin)
	shown, tail, _ := strings.Cut(rest, end)
	if *update {
		err = os.WriteFile(page, []byte(head+begin+text+end+tail), 0o644)
	} else if shown != text {
		err = fmt.Errorf("%s has another table; go test ./cluster/model/exclusion -update writes it", page)
	}
	if err != nil {
		t.Error(err)
	}
}

// A refusal goes before a wait, whichever operation is listed first.
func TestFind(t *testing.T) {
	running := []Operation{{Kind: Verify}, {Kind: AddVolume}, {Kind: Rewind, Text: "a rewind runs"}}
	if c := find(Handover, running[:1]); c != nil {
		t.Errorf("a handover during a verify: %v", c)
	}
	if c := find(Handover, running[:2]); c == nil || c.Verdict != Wait {
		t.Errorf("a handover during add-volume: %v, want to wait", c)
	}
	if c := find(Handover, running); c == nil || c.Error() != "a rewind runs, and a handover would undo it" {
		t.Errorf("a handover during a rewind: %v, want a refusal", c)
	}
}

func TestRunning(t *testing.T) {
	for want, links := range map[string]memtree.Tree{
		"":                         {},
		"rewind a 1 MiB are done;": {"actual-a/rewinding": "running,1 MiB are done"},
		"rewind a it begins;":      {"actual-a/rewinding": "undoing,it begins", "actual-b/rewinding": "open,"},
		"sync b 50 % are copied;":  {"syncstatus-b": "4096", "actual-a/rewinding": "stuck,no space"},
		"handover b ;":             {"primary": "b"},
		"move c 0 % are copied;": {"placement": `{"size":8192,"first_log":1,"replicas":[` +
			`{"host":"c","pool":"p","id":"abcdefgh","replaces":"b"}]}`},
	} {
		tree := memtree.Tree{}
		for _, list := range []memtree.Tree{{
			"size": "8192", "primary": "a", "actual-a/is-primary": "1", "data-a": "/d", "data-b": "/d", "syncstatus-a": "8192",
			"syncstatus-b": "8192", "replay-a": "log-000000001-a,0,0", "replay-b": "log-000000001-a,0,0",
		}, links} {
			for path, value := range list {
				tree["resource-r/"+path] = value
			}
		}
		got := ""
		for _, op := range Running(tree, "r") {
			got += fmt.Sprintf("%s %s %s;", op.Kind, op.Host, op.Progress)
		}
		if got != want {
			t.Errorf("with %v: %q, want %q", links, got, want)
		}
	}
}
