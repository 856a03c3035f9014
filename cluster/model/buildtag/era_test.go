package buildtag

import (
	"log/slog"
	"testing"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// A level ends when an earlier release runs, and data from before that does not count after the next upgrade.
func TestLevelAcrossReleases(t *testing.T) {
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	var lastRun symlinktree.Stamp // of version 0.6
	for _, step := range []struct {
		name, version string
		has, hasSince bool
	}{
		{"before the upgrade", "v0.5", false, false},
		{"after the upgrade", "v0.6", true, false},
		{"after a restart", "v0.6", true, true},
		{"after going back", "v0.5", false, false},
		{"after the second upgrade", "v0.6", true, false},
	} {
		written := lastRun
		if step.version == "v0.6" {
			if err := Announce(tree, "a", Of(step.version)); err != nil {
				t.Fatal(err)
			}
			lastRun = tree.Clock().Now()
		}
		if err := tree.Set(schema.Buildtag.Of("a").To(Of(step.version))); err != nil {
			t.Fatal(err)
		}
		if got := AllHave(tree, currentLevel, "a"); got != step.has {
			t.Errorf("%s: AllHave returns %v", step.name, got)
		}
		if got := RunsSince(tree.Snapshot(), "a", written); got != step.hasSince {
			t.Errorf("%s: RunsSince returns %v", step.name, got)
		}
		if AllHave(tree, currentLevel+1, "a") || AllHave(tree, currentLevel, "a", "never-started") {
			t.Errorf("%s: AllHave holds for a later release, or for a node without marsd", step.name)
		}
	}
}

// An era outlasts an upgrade from version 0.6 and each later one. It ends when version 0.5 or 0.6 starts again.
func TestEraAcrossReleases(t *testing.T) {
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	announce := func(version string) error {
		switch version {
		case "v0.5":
			return nil
		case "v0.6":
			return tree.Touch(schema.Capability.Of("a").To(schema.Capable{Level: 6, Tag: Of(version)}))
		}
		return Announce(tree, "a", Of(version))
	}
	for _, step := range []struct {
		versions  []string
		continues bool
	}{
		{[]string{"v0.6"}, false},
		{[]string{"v0.7"}, true},
		{[]string{"v0.7"}, true},
		{[]string{"v0.7.1"}, true},
		{[]string{"v0.5", "v0.7.1"}, false},
		{[]string{"v0.7"}, true},
		{[]string{"v0.6", "v0.7"}, false},
		{[]string{"v0.6", "v0.5", "v0.7"}, false},
	} {
		before := Era(tree.Snapshot(), "a")
		written := tree.Clock().Now()
		for _, version := range step.versions {
			if err := announce(version); err != nil {
				t.Fatal(err)
			}
			if err := tree.Set(schema.Buildtag.Of("a").To(Of(version))); err != nil {
				t.Fatal(err)
			}
		}
		if got := Era(tree.Snapshot(), "a") == before; got != step.continues {
			t.Errorf("after %v the era continues: %v, want %v", step.versions, got, step.continues)
		}
		if got := InEra(tree.Snapshot(), "a", written); got != step.continues {
			t.Errorf("after %v InEra returns %v, want %v", step.versions, got, step.continues)
		}
	}
}
