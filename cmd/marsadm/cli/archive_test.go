package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Plain text needs a choice once. A target that has it already continues without one.
func TestNewDirectoryNeedsKeyOrChoice(t *testing.T) {
	const plainChain, sealedChain = "r1.01234567/hostb.plain.abcdefgh", "r2.01234567/hostb.89abcdef.abcdefgh"
	for name, c := range map[string]struct {
		chains, links, before, options string
		refused                        bool
	}{
		"new":                        {refused: true},
		"key":                        {options: "--key=$DIR/keys/writer.key"},
		"no encryption":              {options: "--no-encryption"},
		"consent":                    {options: "--yes"},
		"plain text of another node": {chains: plainChain},
		"encrypted":                  {chains: sealedChain, refused: true},
		"partly encrypted":           {chains: plainChain + " " + sealedChain, refused: true},
		"named":                      {before: "set-target old $DIR/target --no-encryption"},
		"named with a key":           {before: "set-target old $DIR/target --key=$DIR/keys/writer.key", refused: true},
		"another address is named":   {before: "set-target t $DIR/other --no-encryption", refused: true},
		"archive of another resource": {
			links: secondResource + "\n" + `resource-r1/actual-hosta/archive -> {"target":"$DIR/target","keep":604800}`, refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newArchivingRig(t)
			r.put(c.links)
			for chain := range strings.FieldsSeq(c.chains) {
				must(t, os.MkdirAll(filepath.Join(r.dir, "target", chain), 0o700))
			}
			if c.before != "" {
				r.ok(strings.Fields(c.before)...)
			}
			for _, command := range []string{"backup r0 $DIR/target", "set-archive r0 $DIR/target 7d", "set-target t $DIR/target"} {
				res := r.run(strings.Fields(command + " --dry-run " + c.options)...)
				refused := res.code == ExitFailed && strings.Contains(res.err, "--no-encryption")
				if refused != c.refused || (!refused && res.code != ExitDone) {
					t.Errorf("%s: exit %d: %s", command, res.code, res.err)
				}
			}
		})
	}
}

func newArchivingRig(t *testing.T) *rig {
	r := newRig(t, "hosta")
	r.use("pair")
	r.startDaemon("alive")
	r.ok("archive", "key", "$DIR/keys")
	return r
}

// The directory is missing, as when its share is not mounted. marsd reports that.
func TestOwnArchiveNeedsNoChoice(t *testing.T) {
	r := newArchivingRig(t)
	r.put(`resource-r0/actual-hosta/archive -> {"target":"$DIR/target","keep":604800}`)
	r.ok("set-archive", "r0", "$DIR/target", "8d", "--dry-run")
}

func TestConsentDoesNotTurnEncryptionOff(t *testing.T) {
	r := newArchivingRig(t)
	r.ok("set-target", "t", "$DIR/target", "--key=$DIR/keys/writer.key")
	if res := r.run("set-target", "t", "$DIR/target", "--yes"); res.code != ExitFailed || !strings.Contains(res.err, "is encrypted") {
		t.Errorf("exit %d: %s", res.code, res.err)
	}
}
