package export

import (
	"os"
	"path/filepath"

	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
)

// markForUdev creates or removes the marker file beside the socket. The file tells the udev rules not to activate
// volume groups and RAIDs on the block device, so it has to exist before the block device does.
func (d *Device) markForUdev(socket string) {
	d.udevMarker = filepath.Join(filepath.Dir(socket), "."+d.name+".guest")
	if !schema.Activation.Of(d.res).Is(d.tree, false) {
		d.unmarkForUdev()
	} else if err := os.WriteFile(d.udevMarker, nil, 0o600); err != nil {
		d.log.Warn("udev may activate the volume groups of a guest", logkey.Err, err)
	}
}

func (d *Device) unmarkForUdev() {
	if d.udevMarker != "" {
		_ = os.Remove(d.udevMarker) // the next block device of this name decides again
		d.udevMarker = ""
	}
}
