package machine

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"mars/internal/sys/systemd"
)

// systemd shows the same state for a unit that was stopped as for one whose program has exited, and the administrator
// can filter the stop out of the journal. So each unit of a service gets a marker: an empty target that the guard of the
// unit pulls in, and that is a part of the unit. systemd passes a stop job on to the marker, but not an exit.

const markerPrefix = "mars-started-"

const markerText = `[Unit]
Description=MARS marker: no job has stopped %[1]s
DefaultDependencies=no
StartLimitIntervalSec=0
PartOf=%[1]s
`

// markerLimit is how long the question for the state of a marker may delay the restart of a unit.
const markerLimit = 5 * time.Second

// markerOf uses a digest, because the name of the unit can have the greatest length that systemd allows.
func markerOf(unit string) string {
	return fmt.Sprintf("%s%08x.target", markerPrefix, crc32.ChecksumIEEE([]byte(unit)))
}

func markerFile(unit string) systemd.File {
	return systemd.File{Unit: markerOf(unit), Text: fmt.Sprintf(markerText, unit)}
}

// wasStopped reports whether a stop job has reached a unit since its last start. It asks after the unit was seen to be
// down, because one answer about two units is not atomic. A unit that has no marker yet counts as stopped unless it has
// failed, because one upgrade of packages can stop it and replace marsd.
func (m *machine) wasStopped(ctx context.Context, unit string, state systemd.State) bool {
	ctx, cancel := context.WithTimeout(ctx, markerLimit)
	defer cancel()
	marker := markerOf(unit)
	states, err := m.engine.States(ctx, []string{marker})
	if err != nil {
		return false
	}
	if states[marker].Load != "loaded" {
		return !state.Failed() || state.Terminated()
	}
	return states[marker].Down()
}

// startMarkers serves the units that were started before their markers were installed. Their exit would look like a stop.
func (m *machine) startMarkers(ctx context.Context, units []string) error {
	begun, _ := m.started.read()
	for _, unit := range units {
		if !slices.Contains(begun.Units, unit) {
			continue
		}
		if err := m.engine.StartNow(ctx, markerOf(unit)); err != nil {
			return err
		}
	}
	return nil
}

// stopObsoleteMarkers precedes the removal of their files. The marker of a unit that has exited is still active.
func (m *machine) stopObsoleteMarkers(ctx context.Context, want []systemd.File) {
	for _, f := range m.files() {
		isWanted := slices.ContainsFunc(want, func(w systemd.File) bool { return w.Unit == f.Unit })
		if strings.HasPrefix(f.Unit, markerPrefix) && !isWanted {
			_ = m.engine.StopNow(ctx, f.Unit) // an empty target does no harm
		}
	}
}
