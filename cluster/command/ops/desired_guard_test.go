package ops

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/cluster/command/rules"
	"mars/cluster/model/desired"
	"mars/cluster/status"
	"mars/internal/format/schema"
)

// A node without the target has created r, and now apply runs on a node with it.
func TestNeedlessHoldEnds(t *testing.T) {
	for _, obstacle := range []string{"", "a missing mount", "another directory on b", "an unshared target", "another target in the file"} {
		w, said := withPlaceholder(t)
		w.Secret = filepath.Join(t.TempDir(), "secret")
		target := ArchiveTarget{Name: t.TempDir(), NoEncryption: true, Unshared: strings.Contains(obstacle, "unshared")}
		hold := schema.ServiceHeld.Of("r")
		errs := []error{
			SetTarget(t.Context(), w.Session, "t", target),
			w.Tree.Set(hold.To(schema.ServiceHold{Reason: schema.HoldArchive, Target: "t"})),
			w.Tree.Set(schema.Address.Of("b").Path, "127.0.0.1"),
		}
		wanted := desired.Resource{Name: "r", Settings: desired.Settings{"archive": "t"}}
		switch obstacle {
		case "another target in the file":
			wanted.Settings["archive"] = "u"
		case "a missing mount":
			errs = append(errs, os.RemoveAll(target.Name))
		case "another directory on b":
			errs = append(errs, w.Tree.Set(schema.Target.Of("b", "t").To(schema.TargetState{Address: target.Name, Identities: "other"})))
		}
		errs = append(errs, w.liftNeedlessHolds(t.Context(), []rules.Goal{{Resource: wanted}}))
		if err := errors.Join(errs...); err != nil || hold.Exists(w.Tree) != (obstacle != "") {
			t.Errorf("with the obstacle %q: %v, after\n%s", obstacle, err, said.text)
		}
	}
}

func TestApplyWithoutDifferenceEndsHold(t *testing.T) {
	w, said := withPlaceholder(t)
	w.Secret = filepath.Join(t.TempDir(), "secret")
	file, err := desired.Parse([]byte("resources: {r: {archive: {target: t, keep: 1d}}}"))
	if err != nil {
		t.Fatal(err)
	}
	w.file = &file
	hold := schema.ServiceHeld.Of("r")
	err = errors.Join(
		SetTarget(t.Context(), w.Session, "t", ArchiveTarget{Name: t.TempDir(), NoEncryption: true}),
		w.Tree.Set(schema.Size.Of("r").To(1<<20)),
		w.Tree.Set(schema.WantedArchive.Of("r").To(desired.Initial().With(file.Resources[0].Settings).Archive)),
		w.Tree.Set(hold.To(schema.ServiceHold{Reason: schema.HoldArchive, Target: "t"})),
	)
	if err != nil {
		t.Fatal(err)
	}
	plan, noTurn, err := w.prepare(t.Context())
	if err != nil || plan.Changes() {
		t.Fatalf("the plan is %+v: %v", plan, err)
	}
	if _, err := w.applyPlan(t.Context(), w.command, plan, noTurn); err != nil || hold.Exists(w.Tree) {
		t.Errorf("the hold has to end: %v, after\n%s", err, said.text)
	}
}

func TestAdvisedRestoreNamesKey(t *testing.T) {
	w, _ := withPlaceholder(t)
	keys := t.TempDir()
	w.Secret = filepath.Join(keys, "secret")
	err := errors.Join(
		MakeArchiveKey(w.Session, keys),
		SetTarget(t.Context(), w.Session, "plain", ArchiveTarget{Name: t.TempDir(), NoEncryption: true}),
		SetTarget(t.Context(), w.Session, "sealed", ArchiveTarget{Name: t.TempDir(), KeyFile: filepath.Join(keys, "writer.key")}),
	)
	if err != nil {
		t.Fatal(err)
	}
	for target, want := range map[string]string{
		"plain":  "marsadm restore plain --all",
		"sealed": "marsadm restore sealed --all --key restore.key",
		"":       "marsadm restore TARGET --all",
	} {
		if got := status.RestoreCommandFor(w.holdFor(target)); got != want {
			t.Errorf("it advises %q, want %q", got, want)
		}
	}
}
