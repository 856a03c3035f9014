package ops

import (
	"cmp"
	"fmt"
	"os"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/pool"
	"mars/internal/format/schema"
	"mars/internal/format/signature"
	"mars/internal/format/wording"
)

// This file has the guards for a disk that is valid, but probably not what the administrator means.

// contentOf returns nothing for a disk that cannot be opened: measureDisk reports that.
func contentOf(s *control.Session, a rules.Disk) (none signature.Content) {
	if a.FileSize > 0 || s.Host != s.Node || !s.Env.DiskPresent(a.Path) {
		return none
	}
	f, err := s.Env.FS.OpenFile(a.Path, os.O_RDONLY, 0)
	if err != nil {
		return none
	}
	defer f.Close()
	return signature.Read(f)
}

// confirmContent needs consent to a disk for a new resource or volume whose content would not work on the device.
func confirmContent(s *control.Session, a rules.Disk) error {
	hazard := control.Hazard{Question: fmt.Sprintf("Use %s in this way?", a.Path)}
	content := contentOf(s, a)
	switch marker := findRestoreMarker(a.Path); {
	case marker != "" && s.Host == s.Node:
		hazard.Effects = control.Effect("%s is incomplete, because its restore has not ended", a.Path)
		hazard.Remedy = "repeat that marsadm restore first. If the disk has got another content since, remove " + marker
	case content.Image:
		hazard.Effects = control.Effect("%s is %v: the device would have the bytes of that file, not the disk in it", a.Path, content)
		hazard.Remedy = "qemu-img convert -O raw makes a raw file"
	case content.Size > 0:
		have, err := measureUnused(s, a)
		if err != nil {
			return err
		}
		if size := cmp.Or(a.Size, have/rules.PageSize*rules.PageSize); uint64(size) < content.Size {
			hazard.Effects = control.Effect("%s has %v of %d bytes: a device of %d bytes cuts its end off", a.Path, content, content.Size, size)
			hazard.Remedy = fmt.Sprintf("give the device at least %d bytes", content.Size)
		}
	}
	return s.RequireConsent(hazard)
}

// confirmZeroing needs consent to enlarge a volume to size if that zeroes a part of the file system on its disk. That
// happens if the volume was created smaller than its content.
func confirmZeroing(s *control.Session, name string, size int64) error {
	layout := schema.Layout.Of(s.Res).Get(s.Tree)
	v, _ := layout.Find(name) // the caller has checked the name
	path := diskstate.VolumeDisk(s.Tree, s.Res, s.Host, v).Path
	content := contentOf(s, rules.Disk{Path: path})
	if size <= v.Size || content.Size <= uint64(v.Size) {
		return nil
	}
	hazard := control.Hazard{
		Effects:  control.Effect("%s has %v of %d bytes, and the resize zeroes its part after byte %d", path, content, content.Size, v.Size),
		Question: "Zero that part?",
	}
	if layout.IsPlain() {
		hazard.Remedy = "--keep-content keeps it"
	}
	return s.RequireConsent(hazard)
}

// warnSparse warns of a size in place of a disk if the cluster has pools. option is what uses them.
func warnSparse(s *control.Session, a rules.Disk, option string) {
	if a.FileSize > 0 && len(pool.Offers(s.Tree)) > 0 {
		s.Warn("without %s, the disk is in no pool: it is one file of %s in %s, and takes the space of the logs",
			option, wording.SizeText(a.FileSize), s.Tree.Root())
	}
}
