package adm

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

// A command that prints a document for each of several resources prints nothing between them.
func TestDocumentsOfSeveralResources(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	r.put("resource-r1/size -> 4096000\nresource-r1/data-hosta -> /d\nresource-r1/device-hosta -> r1")
	for _, command := range []string{"why r0,r1 --json", "--parallel why all --json"} {
		out := r.run(strings.Fields(command)...).out
		var got []string
		for documents := json.NewDecoder(strings.NewReader(out)); documents.More(); {
			var doc whyDocument
			if err := documents.Decode(&doc); err != nil {
				t.Fatalf("%s: %v\n%s", command, err, out)
			}
			got = append(got, doc.Resource)
		}
		if slices.Sort(got); !slices.Equal(got, []string{"r0", "r1"}) {
			t.Errorf("%s: documents for %q, want r0 and r1", command, got)
		}
	}
}
