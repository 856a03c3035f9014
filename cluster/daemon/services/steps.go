package services

import (
	"context"
	"errors"
	"fmt"

	"mars/cluster/model/service"
	"mars/cluster/plan"
	"mars/internal/format/volume"
	"mars/internal/sys/logkey"
)

// The functions of this file run in the goroutine of the runner.

func (p *Part) prepare(ctx context.Context, t Target) error {
	if held, _ := p.address.state(); held.IsValid() && held != t.Wish.Address {
		if err := p.address.release(); err != nil {
			return err
		}
	}
	return p.machine.Prepare(ctx, t)
}

// start brings up each part before those that need it: the units may need free space, and may bind to the virtual IP.
func (p *Part) start(ctx context.Context, t Target) error {
	if err := p.spendFormats(t); err != nil {
		return err
	}
	defer p.Devices.Look()
	growDue, err := p.machine.Mount(ctx, t)
	if err != nil {
		return err
	}
	for _, name := range growDue {
		_ = p.machine.Grow(ctx, t, name) // it stays due, so the planner repeats it and reports the failure
	}
	if t.Wish.Address.IsValid() {
		if err := p.address.take(ctx, t.Wish.Address); err != nil {
			return err
		}
	}
	return p.machine.StartUnits(ctx, t)
}

// restart goes on after a failed stop, because a shell in a healthy mount must not keep the application down.
func (p *Part) restart(ctx context.Context, t Target, mode plan.StopMode) error {
	if err := p.stop(ctx, mode); err != nil {
		if ctx.Err() != nil {
			return err
		}
		p.Log.Warn("the service starts again without a complete stop", logkey.Err, err)
	}
	return p.start(ctx, t)
}

// spendFormats consumes each request to format, because a volume that has been mounted has data.
func (p *Part) spendFormats(t Target) error {
	for _, v := range t.Wish.Volumes {
		if !service.FormatLink(p.Res, v.Name).Exists(p.Tree) {
			continue
		}
		if service.FormatDue(p.Tree.Snapshot(), p.Res, p.Node, v.Name) {
			return fmt.Errorf("%s is not formatted yet", volume.DeviceName(p.Res, v.Name))
		}
		if err := service.SpendFormat(p.Tree, p.Res, v.Name); err != nil {
			return err
		}
	}
	return nil
}

// stop reverses start. The units need the virtual IP to close their connections, so only fencing drops that first.
func (p *Part) stop(ctx context.Context, mode plan.StopMode) error {
	defer p.Devices.Look()
	if mode == plan.StopFencing {
		_ = p.address.release() // the second call reports a failure
	}
	if err := p.machine.StopUnits(ctx, mode); err != nil {
		return err
	}
	addressErr := p.address.release()
	return errors.Join(addressErr, p.machine.Unmount(ctx, mode))
}

func (p *Part) probe(ctx context.Context, t Target) error {
	defer p.Devices.Look()
	return p.machine.Probe(ctx, t)
}

// format needs a reserved volume. It leaves the request pending if a client has connected before the reservation.
func (p *Part) format(ctx context.Context, t Target, name string) error {
	if !service.FormatDue(p.Tree.Snapshot(), p.Res, p.Node, name) {
		return nil
	}
	admit := p.Exclude(name, formatReason)
	defer admit()
	if !p.Devices.IsUnused(name) {
		return nil
	}
	empty, err := p.isEmpty(ctx, name)
	if err != nil {
		return err
	}
	if err := service.SpendFormat(p.Tree, p.Res, name); err != nil {
		return err
	}
	if !empty {
		p.Log.Warn("the new volume has data, so marsd makes no file system", "volume", volume.DeviceName(p.Res, name))
		return nil
	}
	defer p.Devices.Look()
	if err := p.machine.Format(ctx, t, name); err != nil {
		return err
	}
	p.Log.Info("made a file system on "+volume.DeviceName(p.Res, name), logkey.Because, "the volume is new and empty")
	return nil
}
