package export

import (
	"path"

	"mars/cluster/internal/model/message"
	"mars/internal/format/schema"
)

// Publish calls Report. It passes the status links about the block device to put, and adds the texts of the messages to
// messages.
//
// Deprecated: use Report.
func (d *Device) Publish(put func(name, value string), messages map[string]string) {
	msgs := make(message.Set)
	d.Report(msgs)
	for key, m := range msgs {
		messages[key] = m.Text
	}
	for _, link := range []string{schema.BlockDevice.Of(d.res, d.node).Path, schema.DeviceUsers.Of(d.res, d.node).Path,
		schema.DevicePause.Of(d.res, d.node).Path} {
		if text, ok := d.tree.Get(link); ok {
			put(path.Base(link), text)
		}
	}
}
