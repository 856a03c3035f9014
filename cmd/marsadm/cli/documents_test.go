package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"mars/internal/sys/lists"
)

const secondResource = "resource-r1/size -> 4096000\nresource-r1/data-hosta -> /d\nresource-r1/device-hosta -> r1"

// The documents of several resources are a list in one document.
func TestDocumentsOfSeveralResources(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	check := func(command, top, list string) {
		t.Helper()
		var doc struct {
			Resource  string
			Resources []whyDocument
		}
		must(t, json.Unmarshal([]byte(r.run(strings.SplitN(command, " ", 3)...).out), &doc))
		got := strings.Join(lists.Map(doc.Resources, func(d whyDocument) string { return d.Resource }), ",")
		if doc.Resource != top || got != list {
			t.Errorf("%s: resource %q and resources %q, want %q and %q", command, doc.Resource, got, top, list)
		}
	}
	check("why r0 --json", "r0", "")
	check("why --json", "r0", "r0")
	r.put(secondResource)
	check("why r0,r1 --json", "", "r0,r1")
	check("why --json r0 r1", "", "r0,r1") // the list is one word
	check("--parallel why --json", "", "r0,r1")
}

func TestKeysOfResults(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	r.put(secondResource + "\nuserspace/note -> 007\nresource-r1/actual-hosta/msg-err-disk -> $NOW-9 $NOW-9 broken")
	for command, want := range map[string]string{
		"get-link userspace/note":             `"results":[{"resource":"","ok":true,"value":"007"}]`,
		"get-replay-delay all --parallel":     `[{"resource":"r0","ok":true,"value":"0"},{"resource":"r1","ok":true,"value":"0"}]`,
		"show-errors r0,r1":                   `[{"resource":"r0","ok":true,"value":""},{"resource":"r1","ok":false}]`,
		"set-emergency-limit r0 10":           `"ok":true,"changed":true,"size_bytes":67108864,"designated_primary":"hosta"`,
		"set-emergency-limit r0 20 --dry-run": `"changed":true,"dry_run":true,"results":[{"resource":"r0","ok":true,"changed":true}]`,
		"check --nonsense":                    `"exit_code":3,"status":"UNKNOWN"`,
		"rollback r0":                         `"hint":"didyoumeanrewind?"`,
	} {
		out := r.run(strings.Fields("--json " + command)...).out
		if !json.Valid([]byte(out)) || !strings.Contains(strings.Join(strings.Fields(out), ""), want) {
			t.Errorf("%s: want one document with %s, got\n%s", command, want, out)
		}
	}
}
