//go:build e2e

package main

import (
	"regexp"
	"testing"

	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// The rows that count requests, bytes and memory reach their goals.
func TestBackupCounts(t *testing.T) {
	testutil.Long(t)
	bin, o := t.TempDir(), options{dir: t.TempDir(), hugeSize: 10 << 40, rows: regexp.MustCompile("backup-(target|year)")}
	if err := realnode.Build(bin, nil, realnode.Marsd, realnode.Marsadm); err != nil {
		t.Fatal(err)
	}
	if err := backupTable(t.Context(), o, bin, new(report)); err != nil {
		t.Fatal(err)
	}
}
