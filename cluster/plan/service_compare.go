package plan

import (
	"slices"

	"mars/cluster/model/service"
)

// This file compares what has been started with the spec of the service.

// keepsStart reports whether a started service stays as it is, because the node cannot satisfy the spec, as after a
// typing error.
func (p *servicePlanner) keepsStart() bool { return p.StartRecorded && len(p.Obstacles) > 0 }

func (p *servicePlanner) isPrepared() bool { return p.Prepared || p.keepsStart() }

// runs reports whether no mount and no unit remains to be started.
func (p *servicePlanner) runs() bool { return p.AllUp && (!p.SpecDiffers || p.keepsStart()) }

// isOutdated reports whether what has been started has to stop before the spec can be satisfied.
func (p *servicePlanner) isOutdated() bool {
	if !p.StartRecorded || p.keepsStart() {
		return p.DeviceLost
	}
	return p.DeviceLost || p.SpecNeedsStop || slices.ContainsFunc(p.Spec.Volumes, p.blocksGrowth)
}

// blocksGrowth reports whether the mount of a volume keeps a device that has to be replaced to grow. That holds once for
// each size, because another program can keep the device, too.
func (p *servicePlanner) blocksGrowth(v service.Volume) bool {
	return v.Path != "" && slices.Contains(p.Outgrown, v.Name)
}

func (p *servicePlanner) lacksAddress() bool {
	keepsFormer := p.HeldAddress.IsValid() && p.keepsStart()
	return p.Spec.Address.IsValid() && p.HeldAddress != p.Spec.Address && !keepsFormer
}
