package kernel

import "time"

// connect makes the device, with its former index if that is free.
func (d *Device) connect(index int, size int64) error {
	block := d.State().BlockSize // a device that was disconnected keeps its block size
	if block == 0 {
		var err error
		if block, err = d.k.cfg.blockSize(&d.spec, size, d.log); err != nil {
			return err
		}
	}
	got, err := d.driver.create(index, size, block)
	if err != nil {
		return err
	}
	d.sizeErr = nil
	d.needsReset = true
	d.mu.Lock()
	d.kernelSize = size
	d.mu.Unlock()
	d.update(func(s *State) { s.BlockSize = block })
	err = d.publish(got)
	// A second event for the rules of udev: now the device has its marker and its name, for which systemd may wait.
	if err := d.k.cfg.Files.Set(deviceName(got), "uevent", "change"); err != nil {
		d.log.Debug("event of the block device", keyErr, err)
	}
	return err
}

// taken reports a new device to Spec.Taken.
func (d *Device) taken(index int) {
	if d.spec.Taken != nil {
		d.spec.Taken(index)
	}
}

// track counts a connection until it ends.
func (d *Device) track(c Conn, w *connWatch) {
	d.mu.Lock()
	d.conns[c] = w
	d.lastConnected = time.Now()
	d.mu.Unlock()
	go func() {
		<-c.Done()
		d.mu.Lock()
		delete(d.conns, c)
		w.close()
		d.lastConnErr = c.Err()
		lost := d.state.Connections > d.liveConns() // false for a connection that never counted
		d.atConnLimit = d.atConnLimit && !lost
		d.mu.Unlock()
		if lost {
			d.updateConnections()
		}
		d.kick()
	}()
}

// updateConnections sets the number of connections in State, and the times of pauses.
func (d *Device) updateConnections() {
	d.update(func(s *State) {
		n := d.liveConns()
		if (n == 0) != (s.Connections == 0) {
			if now := time.Now(); n == 0 {
				s.Since = now
			} else {
				if s.paused {
					s.LastPause = now.Sub(s.Since)
				}
				s.Since = now
			}
			s.paused = n == 0
		}
		s.Connections = n
	})
}

func (d *Device) setKernelSize(index int, size int64) error {
	if err := d.driver.resize(index, size); err != nil {
		return err
	}
	d.mu.Lock()
	d.kernelSize = size
	d.mu.Unlock()
	return nil
}
