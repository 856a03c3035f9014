package archiver

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/vfs"
)

// stopDuringTurn is a context that has ended while a turn is taken.
type stopDuringTurn struct {
	context.Context
	turns Turns
}

func (c stopDuringTurn) Err() error {
	if len(c.turns) > 0 {
		return context.Canceled
	}
	return nil
}

// A stop of marsd gives a target no verdict, so its comparison stays due.
func TestStopDuringComparison(t *testing.T) {
	root := t.TempDir()
	var said strings.Builder
	a := withTarget(t, archive.Named{Address: root})
	a.r.Log = slog.New(slog.NewTextHandler(&said, nil))
	a.cfg.Store = snapshot.Open(snapshot.Config{FS: vfs.OS, StateDir: t.TempDir(), Log: a.r.Log})
	defer a.cfg.Store.Close()
	a = New(a.r, a.cfg)
	defer a.Close()
	w := &writer{Archiver: a, target: target{settings: settings{Target: root}, Gap: windowHoleLostObject}}
	if err := w.save(); err != nil {
		t.Fatal(err)
	}
	_, err := a.compare(stopDuringTurn{context.Background(), a.orders}, root, schema.VerifyVerdict{Order: 5})
	if !errors.Is(err, context.Canceled) || a.file.all()[0].Verified != 0 || strings.Contains(said.String(), "cannot be restored") {
		t.Errorf("the comparison ends with %v, and logs: %s", err, &said)
	}
}
