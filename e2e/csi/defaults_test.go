//go:build e2e

package csi_test

import (
	"strings"
	"testing"

	"mars/cluster/admin"
	"mars/internal/testkit/testutil"
)

// A volume gets the defaults that its class leaves open, and keeps them when the defaults change.
func TestDefaults(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := newCluster(t)
	apply := func(file string) []string {
		result, err := admin.New(admin.Config{Root: c.a.Root(), Node: c.a.Name, SecretFile: c.a.Secret}).Apply(t.Context(), []byte(file), admin.Options{})
		if err != nil {
			t.Fatal(err)
		}
		return result.Changes
	}
	v := newVolume("v", "block", mib, "syncMode=near")
	for _, defaults := range []string{"{replace-after: 1h, sync-mode: sync, verify-interval: 7d, retention: 2h}", "{}"} {
		apply("defaults: " + defaults)
		if err := c.create(v); err != nil {
			t.Fatal(err)
		}
	}
	file := c.a.marsadm("export")
	if !strings.HasSuffix(strings.Join(strings.Fields(file), " "), "replace-after: 1h sync-mode: near 1 100 verify-interval: 7d retention: 2h") {
		t.Errorf("the export is\n%s", file)
	}
	if changes := apply(file); len(changes) > 0 {
		t.Errorf("the export changes %q", changes)
	}
}
