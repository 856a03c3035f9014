package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"mars/internal/format/schema"
	"mars/transport"
)

// At the end of a change of the secret, one node can have only the new secret and another one still both. That must not
// look like a second change.
func TestRotateSecretEnds(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	file := filepath.Join(r.dir, "secret")
	older, newer, foreign := transport.NewSecret(), transport.NewSecret(), transport.NewSecret()
	for _, tc := range []struct {
		name    string
		have    []transport.Secret
		hostb   []transport.Secret
		command string
		exit    int
		want    string
	}{
		{"ended here", []transport.Secret{newer}, []transport.Secret{newer, older}, "status", 0, "hostb still has two secrets"},
		{"ended", []transport.Secret{newer}, []transport.Secret{newer}, "status", 0, "all nodes have the same secret"},
		{"not to be changed yet", []transport.Secret{newer}, []transport.Secret{newer, older}, "", 1, "wait some seconds"},
		{"two changes", []transport.Secret{older, newer}, []transport.Secret{older, foreign}, "status", 1, "hostb has begun a change of the secret as well"},
	} {
		must(t, transport.ReplaceSecrets(file, tc.have...))
		var marks []string
		for _, s := range tc.hostb {
			marks = append(marks, s.Mark())
		}
		r.put(schema.Secrets.Of("hostb").Path + " -> " + strings.Join(marks, ","))
		res := r.run(strings.Fields("rotate-secret " + tc.command)...)
		if res.code != tc.exit || !strings.Contains(res.out+res.err, tc.want) {
			t.Errorf("%s: exit %d, %s%s, want %q", tc.name, res.code, res.out, res.err, tc.want)
		}
	}
}
