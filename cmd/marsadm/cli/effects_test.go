package cli

import (
	"encoding/json"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var aboutLinks = regexp.MustCompile(`symlink|trigger '|write links|%!`)

// checkSentences demands that a person's dry run has printed a few sentences or a table of roles, and no links.
func checkSentences(t testing.TB, args []string, out string) {
	t.Helper()
	if n := strings.Count(out, "DRY_RUN") + strings.Count(out, "RESOURCE "); n < 1 || n > 6 || aboutLinks.MatchString(out) {
		t.Errorf("%v prints:\n%s", args, out)
	}
}

func TestChangedTellsARepetition(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	r.put("$DIR/new = 67108864\n$DIR/disk-a = 100663296\nresource-r0/actsize-hostb -> 100663296\nresource-r0/actsize-hosta -> 100663296")
	r.startDaemon("")
	for _, command := range []string{"set-sync-mode r0 near 1 50", "set-retention r0 24h", "set-traffic-limit sync 100", "resize r0 72M",
		"pause-replay r0", "up r0", "create-resource r1 $DIR/new", "set-link x userspace/a"} {
		for i, option := range []string{"--dry-run", "", "--dry-run", ""} {
			res := r.run(strings.Fields(command + " --json --no-wait " + option)...)
			var doc struct{ Changed bool }
			must(t, json.Unmarshal([]byte(res.out), &doc))
			if res.code != ExitDone || doc.Changed != (i < 2) || strings.Contains(res.out, "would change nothing") != (i == 2) {
				t.Errorf("run %d of %s: %+v", i, command, res)
			}
		}
	}
}

// Before each golden command that succeeds, its dry run prints sentences, and predicts the key changed.
func TestDryRunPredictsChanged(t *testing.T) {
	var files []string
	for _, dir := range []string{"past", "role", "volumes"} {
		more, err := filepath.Glob("testdata/" + dir + "/*.txt")
		must(t, err)
		files = append(files, more...)
	}
	for _, file := range files {
		t.Run(strings.TrimPrefix(file, "testdata/"), func(t *testing.T) {
			t.Parallel()
			golden(t, file, runAfterDryRun)
		})
	}
}

func runAfterDryRun(r *rig, words []string, want string) {
	defer r.settle()
	n, _ := normalise(words)
	v := findVerb(n.command)
	if v == nil || !v.changes() {
		return
	}
	if v.bare != "" || !strings.HasPrefix(want, "exit 0") || slices.Contains(n.args, "--verbose") {
		r.run(words...)
		return
	}
	const changed = `"changed": true`
	withoutJSON := slices.DeleteFunc(slices.Clone(words), func(word string) bool { return word == "--json" })
	r.env.Person = true
	forPerson := r.run(append([]string{"--dry-run"}, withoutJSON...)...)
	r.env.Person = false
	dry := r.run(append([]string{"--json", "--dry-run"}, words...)...)
	done := r.run(append([]string{"--json"}, words...)...)
	if dry.code != ExitDone { // it does not wait for what the command needs
		return
	}
	if forPerson.code != ExitUsage { // only a script may give an ambiguous value
		checkSentences(r.t, words, forPerson.out)
	}
	if strings.Contains(dry.out, changed) != strings.Contains(done.out, changed) {
		r.t.Errorf("%v: the dry run prints\n%s\nbut the command\n%s", words, dry.out, done.out)
	}
}
