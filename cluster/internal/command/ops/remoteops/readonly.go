package remoteops

import (
	"mars/cluster/internal/command/change"
	"mars/cluster/internal/command/control"
	"mars/internal/format/schema"
)

// SetReadOnlyDevices sets whether later read-only attachments get read-only block devices.
func SetReadOnlyDevices(s *control.Session, on bool) error {
	return s.Apply([]change.Op{change.Set(schema.ReadOnlyDevices.To(on))})
}

// warnLooksWritable tells how a read-only attachment gets a read-only block device, unless the administrator has turned
// that off. device is "" if the attachment has only a socket.
func warnLooksWritable(s *control.Session, order schema.Attachment, device string) {
	looksWritable := order.ReadOnly && !order.LooksReadOnly && device != ""
	if !looksWritable || schema.ReadOnlyDevices.Is(s.Tree, false) {
		return
	}
	s.Warn("%s looks writable, but each write fails. It is read-only if you close it, and open it again after: "+
		"marsadm set-read-only-devices on", device)
}
