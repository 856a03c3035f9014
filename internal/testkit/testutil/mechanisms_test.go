package testutil

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// mechanism is a job that one package does for the whole product; see docs/internals/ARCHITECTURE.md.
type mechanism struct {
	job    string
	owner  string         // the directory of that package
	byHand *regexp.Regexp // matches code that does the job itself
	others []string       // the folders and files that byHand matches because they implement the mechanism
	sample string         // such code, for the negative control
}

var mechanisms = []mechanism{
	{
		job: "reads the mount table", owner: "internal/sys/linux",
		byHand: regexp.MustCompile(`mountinfo"|"/proc/[^"]*mounts"|"/etc/mtab"|\.ParseMountInfo\(`),
		sample: `f, err := os.Open("/proc/self/mounts")`,
	},
	{
		job: "reads blocks from another member", owner: "cluster/daemon/repair",
		// The request ReadReplica has five arguments. The methods of that name that answer it have four.
		byHand: regexp.MustCompile(`\.ReadReplica\(([^,\n]+, ){4}|\.ReadForMember\(`),
		others: []string{"transport/", "cluster/daemon/repair/read_rules.go"},
		sample: `_, err := client.ReadReplica(ctx, string(s.res), off, p, since)`,
	},
	{
		job: "judges a member by its links", owner: "cluster/model/member",
		// Other code may name these links and write them, with Path and To, but neither read them nor keep them for later.
		byHand: regexp.MustCompile(`(?m)schema\.(SyncStatus|SyncPos|Unconfirmed|DiskDiffers|Verified)\.Of\(([^()]|\(\))*\)` +
			`($|[^.]|\.(Get|Read|Lookup|Is|Exists|Text)\()`),
		others: []string{
			// Package member is built on these.
			"cluster/model/diskstate/", "cluster/model/verifystate/", "cluster/model/pool/overdue.go",
			// These write the links, and compare with what they have written.
			"cluster/daemon/resync/replica.go", "cluster/daemon/attach/resize", "cluster/daemon/scrub/verifier.go",
			"cluster/daemon/scrub/steps.go", "cluster/daemon/worker/publish.go",
		},
		sample: `healthy := schema.Verified.Of(c.Resource(), m).Get(t).Defect.Kind == ""`,
	},
}

// equipment has the directories that are no part of the product.
var equipment = []string{"bench", "dist", "e2e", "vmtest", "internal/testkit"}

// secondMechanisms returns the files of the product that do a job which belongs to another package.
func secondMechanisms(t *testing.T, root fs.FS) (faults []string) {
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
			return err
		case d.IsDir() && (d.Name()[0] == '.' || slices.Contains(equipment, name)):
			return fs.SkipDir
		case path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		text, err := fs.ReadFile(root, name)
		for _, m := range mechanisms {
			isOther := slices.ContainsFunc(m.others, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
			if path.Dir(name) != m.owner && !isOther && m.byHand.Match(text) {
				faults = append(faults, fmt.Sprintf("%s %s; use %s", name, m.job, m.owner))
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return faults
}

func TestOneMechanism(t *testing.T) {
	for _, fault := range secondMechanisms(t, os.DirFS("../../..")) {
		t.Error(fault)
	}
}

// Negative control: TestOneMechanism finds each sample, except in the owner and in tests.
func TestOneMechanismFinds(t *testing.T) {
	for _, m := range mechanisms {
		file := &fstest.MapFile{Data: []byte(m.sample)}
		root := fstest.MapFS{"cluster/second.go": file, "cluster/second_test.go": file, m.owner + "/first.go": file}
		if got := secondMechanisms(t, root); len(got) != 1 {
			t.Errorf("%s: %q, want one fault", m.job, got)
		}
	}
}
