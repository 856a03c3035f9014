package poolstore

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"mars/internal/format/input"
	"mars/internal/sys/linux"
)

// By default LVM reads all block devices. Those of marsd can be paused, and can have volume groups of guests with any
// name. So each command gets a filter. LVM has the option --devices only from version 2.03.12 on.

// filterOption returns the option that replaces the filter of LVM. The global_filter of the host applies as well.
func filterOption(patterns []string) string {
	return `--config=devices { hints = "none" filter = [ ` + strings.Join(patterns, ", ") + " ] }"
}

var patternSign = input.Pattern(`[.+*?()$|]`)

// onlyOwnDevices returns the option by which a command reads only the devices of the group.
func (g *volumeGroup) onlyOwnDevices() string {
	var patterns []string
	if list := g.physical.Load(); list != nil {
		for _, path := range *list {
			patterns = append(patterns, `"a|^`+patternSign().ReplaceAllString(path, "[$0]")+`$|"`)
		}
	}
	return filterOption(append(patterns, `"r|.*|"`))
}

// findDevices searches the devices of the group among all but those of marsd. It prefers the group with this UUID.
func (g *volumeGroup) findDevices(ctx context.Context, id string) error {
	patterns := []string{`"r|^/dev/mars/|"`}
	for _, name := range servedDevices() {
		patterns = append(patterns, `"r|^/dev/`+name+`(p[0-9]+)?$|"`)
	}
	if own, err := lvm(ctx, "lvmconfig", "devices/filter"); err == nil { // it fails if the host has none
		patterns = append(patterns, strings.Trim(strings.TrimPrefix(string(own), "filter="), "[]\n"))
	}
	volumes, err := report(ctx, "pv", "pv_name,vg_name,vg_uuid", filterOption(patterns))
	if err != nil {
		return err
	}
	var named, known []string
	for _, r := range volumes {
		if r["vg_name"] == g.group && filepath.IsAbs(r["pv_name"]) {
			named = append(named, r["pv_name"])
			if r["vg_uuid"] == id {
				known = append(known, r["pv_name"])
			}
		}
	}
	if known == nil {
		known = named
	}
	g.physical.Store(&known)
	if known == nil {
		return fmt.Errorf("the volume group %s is not found", g.group)
	}
	return nil
}

// servedDevices returns the names of the block devices that any marsd on this machine serves, by the markers that the
// rules of udev use.
func servedDevices() (names []string) {
	disks, _ := os.ReadDir("/sys/block")
	for _, d := range disks {
		mark, _ := os.ReadFile("/sys/block/" + d.Name() + "/backend")
		file := linux.BlockDevice("/sys/block/" + d.Name()).BackingFile()
		_, noUblk := os.Stat("/dev/.mars-" + d.Name())
		if strings.Count(string(mark), "/") == 1 || filepath.Base(filepath.Dir(filepath.Dir(file))) == "fuse" || noUblk == nil {
			names = append(names, d.Name())
		}
	}
	return names
}
