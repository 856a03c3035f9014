package plan

import (
	"slices"

	"mars/cluster/model/service"
	"mars/internal/format/volume"
	"mars/internal/sys/lists"
)

// This file makes, checks and grows the file systems.

// format formats the first due volume, once an earlier round has reserved it.
func (p *servicePlanner) format() {
	name := p.FormatDue[0]
	p.toFormat = []string{name}
	if slices.Contains(p.Reserved, name) {
		p.begin(StepFormat, FormatService{Volume: name})
	}
}

// steerReservation reserves a volume from before its format until a look has shown the end of mkfs.
func (p *servicePlanner) steerReservation() {
	wanted := slices.Concat(p.Formatting, p.toFormat)
	if p.Fresh && !slices.Equal(wanted, p.Reserved) {
		p.Emit(ReserveService{Volumes: wanted})
	}
}

// followVolumes tends the file systems beside a running service. A new volume without a mount needs no stop.
func (p *servicePlanner) followVolumes() {
	switch {
	case p.Busy, !p.DevicesReady, len(p.Obstacles) > 0:
	case len(p.FormatDue) > 0 && p.whyWaiting() == "":
		p.format()
	case len(p.Reserved) > 0:
	case len(p.GrowDue) > 0:
		p.begin(StepGrow, GrowService{Volume: p.GrowDue[0]})
	case len(p.Unproven) > 0 && len(p.FormatDue) == 0:
		p.begin(StepProbe, ProbeService{})
	}
}

// filesystemProblem tells which file system of a running service is missing or too small; "" if none is.
func (p *servicePlanner) filesystemProblem() string {
	unformatted := slices.Concat(p.Reserved, p.FormatDue)
	small := slices.Concat(p.StillSmall, lists.Filter(p.Outgrown, p.hasForeignMount))
	switch {
	case p.Failure.Step == StepGrow && len(p.GrowDue) > 0,
		p.Failure.Step == StepProbe && len(p.Unproven) > 0,
		p.Failure.Step == StepFormat:
		return p.Failure.Text
	case len(small) > 0:
		return volume.DeviceName(p.Res, small[0]) +
			" has kept its size, because a program had it open. Stop that program, and hand the resource over or restart marsd"
	case len(unformatted) == 0:
		return ""
	}
	if why := p.whyWaiting(); why != "" {
		return why
	}
	return volume.DeviceName(p.Res, unformatted[0]) + " is not formatted yet"
}

// hasForeignMount reports whether another program has mounted a volume, so that no restart of the service frees its device.
func (p *servicePlanner) hasForeignMount(name string) bool {
	_, isMounted := p.Grown[name]
	return isMounted && slices.ContainsFunc(p.Spec.Volumes, func(v service.Volume) bool { return v.Name == name && v.Path == "" })
}
