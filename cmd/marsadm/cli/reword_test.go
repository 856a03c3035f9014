package cli

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"mars/cluster/model/message"
	"mars/internal/testkit/testutil"
	"mars/internal/testkit/treetext"
)

// messageLine matches a line of rig.put with a message: its path and stamps, its text, and its time.
var messageLine = regexp.MustCompile(`(?m)^((?:resource-[^/]+/)?actual-[^/]+/msg-\S+ -> \S+ \S+ )(.+?)( @\S+)?$`)

// reasonLine matches a line of rig.put with the reason of a message, and captures its code.
var reasonLine = regexp.MustCompile(`(?m)^\S+/reason-\S+ -> \S+ \S+ (\S+).*\n?`)

// rewording replaces each clause of each message by a number.
type rewording struct {
	clauses []string       // pairs of a number and its clause
	codes   []message.Code // of the messages in the last text
}

// apply rewords the messages in a text for rig.put. It returns the result without and with the links of their reasons.
func (w *rewording) apply(text string) (bare, withReasons string) {
	w.codes = nil
	for _, reason := range reasonLine.FindAllStringSubmatch(text, -1) {
		w.codes = append(w.codes, message.Code(reason[1]))
	}
	withReasons = messageLine.ReplaceAllStringFunc(text, func(line string) string {
		f := messageLine.FindStringSubmatch(line)
		head, words, at := f[1], f[2], f[3]
		clauses := strings.Split(words, "; ")
		for i, clause := range clauses {
			clauses[i] = fmt.Sprintf("«%d»", len(w.clauses))
			w.clauses = append(w.clauses, clauses[i], clause)
		}
		return head + strings.Join(clauses, "; ") + at
	})
	return reasonLine.ReplaceAllString(withReasons, ""), withReasons
}

// findings returns all that why and status say, with the first words wherever they quote a message.
func (w *rewording) findings(r *rig) string {
	var all []any
	for _, verb := range []string{"why", "status"} {
		var doc map[string]any
		if json.Unmarshal([]byte(r.run(verb, "r0", "--json").out), &doc) == nil {
			all = append(all, doc["reasons"], doc["problems"])
		}
	}
	return strings.NewReplacer(w.clauses...).Replace(fmt.Sprint(all))
}

// TestRewordedMessages rewords every message in the trees of testdata, and finds the same conditions and advice. The
// negative control leaves out the reasons: then each code is missed in some tree.
func TestRewordedMessages(t *testing.T) {
	testutil.Long(t)
	files, err := filepath.Glob("testdata/*/*.txt")
	must(t, err)
	var missed sync.Map
	t.Run("trees", func(t *testing.T) {
		for _, file := range files {
			_, parts := treetext.ReadParts(t, file)
			for _, p := range parts {
				if p.Head == "put" && messageLine.MatchString(p.Body) {
					t.Run(strings.TrimPrefix(file, "testdata/"), func(t *testing.T) {
						t.Parallel()
						compareReworded(t, parts, &missed)
					})
					break
				}
			}
		}
	})
	for _, code := range []message.Code{message.WrongSecret, message.TimedOut, message.OtherAddress, message.OtherNode, message.Refused,
		message.NoInodes, message.TreeFull, message.OldSecret, message.BrokenLinks, message.DiskError, message.EmergencyLimit,
		message.NoSpace, message.NoSource, message.Queued} {
		if _, ok := missed.Load(code); !ok {
			t.Errorf("no tree shows that the code %s matters", code)
		}
	}
}

// compareReworded builds the trees of a golden file three times. It adds to missed the codes that the control needs.
func compareReworded(t *testing.T, parts []treetext.Part, missed *sync.Map) {
	node := "hosta"
	if name, ok := strings.CutPrefix(parts[0].Head, "node "); ok {
		node = name
	}
	old, reworded, control := newRig(t, node), newRig(t, node), newRig(t, node)
	var w rewording
	for _, p := range parts {
		word, args, _ := strings.Cut(p.Head, " ")
		if word == "use" {
			_, more := treetext.ReadParts(t, "testdata/base/"+args+".txt")
			p = more[0]
		} else if word != "put" {
			continue
		}
		bare, withReasons := w.apply(p.Body)
		old.put(p.Body)
		reworded.put(withReasons)
		control.put(bare)
		if len(w.clauses) == 0 {
			continue
		}
		want := w.findings(old)
		if got := w.findings(reworded); got != want {
			t.Errorf("after\n%s\n--- got\n%s\n--- want\n%s", withReasons, got, want)
		}
		if len(w.codes) == 1 && w.findings(control) != want {
			missed.Store(w.codes[0], true)
		}
	}
}
