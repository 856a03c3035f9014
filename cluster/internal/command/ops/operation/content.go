package operation

import (
	"cmp"
	"fmt"
	"os"

	"mars/cluster/internal/command/control"
	"mars/cluster/internal/command/ops/restoremarker"
	"mars/cluster/internal/command/rules"
	"mars/cluster/internal/model/pool"
	"mars/cluster/status"
	"mars/internal/format/signature"
)

// This file has the questions about a disk that is valid, but probably not what the administrator means.

// contentOf returns nothing for a disk that cannot be opened: MeasureDisk reports that.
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

// ConfirmOverwrite cautions against a disk for a new replica that has a known content.
func ConfirmOverwrite(s *control.Session, a rules.Disk) error {
	if content := contentOf(s, a); content.Kind != "" {
		return s.Caution("Overwrite "+a.Path+"?", "%s has %v, which the copy of %s overwrites", a.Path, content, s.Res)
	}
	return nil
}

// ConfirmContent cautions against a disk for a new resource or volume whose content would not work on the device.
func ConfirmContent(s *control.Session, a rules.Disk) error {
	content, question := contentOf(s, a), fmt.Sprintf("Use %s in this way?", a.Path)
	if marker := restoremarker.Find(a.Path); marker != "" && s.Host == s.Node {
		return s.Caution(question, "%s is incomplete, because its restore has not ended: repeat that marsadm restore first. "+
			"If the disk has got another content since, remove %s", a.Path, marker)
	}
	if content.Image {
		return s.Caution(question, "%s is %v: the device would have the bytes of that file, not the disk in it; "+
			"qemu-img convert -O raw makes a raw file", a.Path, content)
	}
	if content.Size == 0 {
		return nil
	}
	have, err := MeasureUnused(s, a)
	if size := cmp.Or(a.Size, have/rules.PageSize*rules.PageSize); err == nil && uint64(size) < content.Size {
		return s.Caution(question, "%s has %v of %d bytes: a device of %d bytes cuts its end off", a.Path, content, content.Size, size)
	}
	return err
}

// ConfirmSparse cautions against a size in place of a disk if the cluster has pools. option is what uses them.
func ConfirmSparse(s *control.Session, a rules.Disk, option string) error {
	if a.FileSize == 0 || len(pool.Offers(s.Tree)) == 0 {
		return nil
	}
	return s.Caution("Make that file?", "without %s, the disk is in no pool: it is one file of %s in %s, and takes the space of the logs",
		option, status.SizeText(a.FileSize), s.Tree.Root())
}
