package sim

import (
	"context"
	"errors"
	"strings"

	"mars/cluster/daemon/export"
	"mars/cluster/daemon/export/exporttest"
	"mars/device"
	"mars/device/nbd"
	"mars/internal/format/nbdproto"
	"mars/internal/format/volume"
)

// volumeDevice is the device of a further volume. The application of the session uses it beside the first one.
type volumeDevice struct {
	exporttest.NoSocket
	s    *session
	name string
}

// openVolume makes the device of a further volume. name is RESOURCE.VOLUME.
func (inc *incarnation) openVolume(name string, eng *device.Engine) (export.Exported, error) {
	s := inc.n.serving()
	if s == nil || s.eng != eng {
		return nil, errors.New("the first volume has no device")
	}
	_, name, _ = strings.Cut(name, ".")
	s.mu.Lock()
	s.volumes[name] = true
	s.mu.Unlock()
	s.w.note("device of volume %s appears on %s", name, s.n.name)
	return &volumeDevice{s: s, name: name}, nil
}

func (d *volumeDevice) Path() string { return d.s.Path() + "." + d.name }

func (d *volumeDevice) OpenCount() int {
	if !d.s.uses(d.name) {
		return 0
	}
	return d.s.OpenCount()
}

// InFlight is 0, because the device of the first volume counts all requests.
func (d *volumeDevice) InFlight() int { return 0 }

// Stop removes the device. If the application uses it, that loses all its devices.
func (d *volumeDevice) Stop(ctx context.Context) error {
	if d.OpenCount() > 0 {
		return d.s.Stop(ctx)
	}
	d.s.mu.Lock()
	defer d.s.mu.Unlock()
	delete(d.s.volumes, d.name)
	return nil
}

// HandOver gives no client to the next marsd: the one of the first volume stands for all.
func (d *volumeDevice) HandOver(context.Context) []nbd.Handed {
	return []nbd.Handed{{Kind: nbdproto.HandedListener}}
}

func (d *volumeDevice) Resume([]nbd.Handed) error { return nil }

// uses reports whether a volume has a device, and the application has not released it.
func (s *session) uses(name string) bool {
	s.w.mu.Lock()
	released := s.w.released[name]
	s.w.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	return name == volume.First || (s.volumes[name] && !released)
}

// withinVolume cuts a range at the end of its segment, as an export does. It returns false if the application does not
// use that volume.
func (s *session) withinVolume(sp span) (span, bool) {
	for p := range s.eng.Layout().Pieces(sp.off, sp.len) {
		return span{p.Addr, p.Len}, !p.Hole && s.uses(p.Volume)
	}
	return sp, false
}

// content reads all volumes of the device.
func (s *session) content() ([]byte, error) {
	l := s.eng.Layout()
	img := make([]byte, l.Size())
	err := s.eng.ReadAt(img, 0)
	return withoutHoles(img, l), err
}
