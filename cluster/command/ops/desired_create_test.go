package ops

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/desired"
	"mars/internal/format/schema"
)

type transcript struct {
	control.Observer
	text string
}

func (o *transcript) Confirm([]string) error { return nil }

func (o *transcript) Notify(_ *control.Session, _ control.Kind, text string) { o.text += text + "\n" }

func (o *transcript) Wait(*control.Session, string) (func(string), func()) {
	return func(string) {}, func() {}
}

// halfCreated returns a node without marsd, on which create-resource has ended before its last step.
func halfCreated(t *testing.T, said *transcript) (*control.Session, rules.Disk) {
	o, disk := control.DefaultOptions(), rules.Disk{Path: filepath.Join(t.TempDir(), "disk"), Device: "r"}
	o.Root, o.Node, o.Timeout = t.TempDir(), "a", 50*time.Millisecond
	s := control.New(schema.CreateCommand, o, control.Env{}.WithDefaults(), said)
	if err := cmp.Or(os.WriteFile(disk.Path, make([]byte, 1<<20), 0o600), s.Open(rules.Access{NoCluster: true})); err != nil {
		t.Fatal(err)
	}
	s = s.For("r")
	plan, err := rules.PlanCreate(s.Tree, rules.CreateInput{Res: "r", Host: "a", Disk: disk, DiskSize: 1 << 20})
	for i := 0; err == nil && i < len(plan.Batches)-1; i++ {
		err = s.Apply(plan.Batches[i])
	}
	if err != nil {
		t.Fatal(err)
	}
	return s, disk
}

func TestRepeatedCreationGivesDefaults(t *testing.T) {
	s, disk := halfCreated(t, new(transcript))
	err := s.Apply([]change.Op{change.Set(schema.NewResources.To(desired.Settings{"retention": "2h"}))})
	if err := cmp.Or(err, CreateWithDefaults(t.Context(), s, disk)); err != nil {
		t.Fatal(err)
	}
	if got := desired.SpecOf(s.Tree, s.Res).Text(desired.Retention); got != "2h" {
		t.Errorf("the retention is %s, want 2h", got)
	}
}
