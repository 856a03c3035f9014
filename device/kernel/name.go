package kernel

import "fmt"

// publish sets the link and the State of a device that is connected.
func (d *Device) publish(index int) error {
	d.update(func(s *State) {
		s.Index, s.Path = index, d.k.cfg.Files.Node(deviceName(index))
		if s.BlockSize == 0 { // the device was made by an earlier marsd
			s.BlockSize = d.k.number(index, "queue/logical_block_size")
		}
	})
	if err := d.reset(index); err != nil {
		return fmt.Errorf("reset the settings of the block device: %w", err)
	}
	if err := d.setLink(index); err != nil {
		return fmt.Errorf("name of the block device: %w", err)
	}
	d.mu.Lock()
	wasPaused := d.state.Connections == 0
	d.mu.Unlock()
	d.update(func(s *State) { s.Err = d.sizeErr })
	d.updateConnections()
	if wasPaused && d.State().Connections > 0 {
		d.log.Info("block device attached", keyPath, d.k.Link(d.spec.Resource), keyDevice, deviceName(index))
	}
	return nil
}

// setLink makes the link to the device, or removes it if the device is reserved.
func (d *Device) setLink(index int) error {
	d.linkMu.Lock()
	defer d.linkMu.Unlock()
	change, link := d.k.link, d.k.Link(d.spec.Resource)
	if d.reserved {
		change, link = d.k.unlink, d.k.cfg.Files.Node(deviceName(index))
	}
	if err := change(d.spec.Resource, index); err != nil {
		return err
	}
	d.update(func(s *State) { s.Link = link })
	return nil
}

// Reserve removes the link to the device, so that new users do not find it; an empty reason restores the link. Present
// users keep the device: the kernel cannot refuse to open an existing one.
func (d *Device) Reserve(reason string) {
	d.linkMu.Lock()
	same := d.reserved == (reason != "")
	d.reserved = reason != ""
	d.linkMu.Unlock()
	if s := d.State(); !same && s.Link != "" {
		if err := d.setLink(s.Index); err != nil {
			d.log.Warn("cannot change the link to the block device", keyErr, err)
		}
	}
}

// findLostLink wakes the device if another program has removed or changed its link. Then publish sets it again.
func (d *Device) findLostLink() {
	if s := d.State(); s.Link == d.k.Link(d.spec.Resource) && !d.k.linksTo(d.spec.Resource, s.Index) {
		d.kick()
	}
}
