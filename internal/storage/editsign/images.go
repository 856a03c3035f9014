package editsign

import (
	"slices"
	"time"
)

// ImageTimes is the metadata of an image file that reveals a write of another program. Bit rot does not change it. Times
// are nanoseconds since 1970.
type ImageTimes struct {
	Modified int64  `json:"mtime"`
	Changed  int64  `json:"ctime"`
	Inode    string `json:"inode"` // its number, mode, owner, group and count of links
}

// showsWriteSince reports whether the content may have changed. A program can set the modification time back, but not
// the change time. So a new change time counts, too, unless chmod, chown, a hard link or a copy explains it.
func (now ImageTimes) showsWriteSince(was ImageTimes) bool {
	return now.Modified != was.Modified || (now.Changed != was.Changed && now.Inode == was.Inode)
}

// imageFingerprint has the times of the image files after the last write of marsd. The zero value reveals nothing.
type imageFingerprint struct {
	Times  []ImageTimes `json:"times,omitempty"`
	Closed bool         `json:"closed,omitempty"` // the disk was closed, and the times are durable
}

// brokenBy reports whether the present times of the same images show a write.
func (s imageFingerprint) brokenBy(images []ImageTimes) bool {
	for i, now := range images[:min(len(images), len(s.Times))] {
		was := s.Times[i]
		lostInPowerCut := !s.Closed && now.Changed < was.Changed
		if !lostInPowerCut && now.showsWriteSince(was) {
			return true
		}
	}
	return false
}

// modifiedAfter reports whether any image was written after a point in time.
func modifiedAfter(images []ImageTimes, t time.Time) bool {
	return slices.ContainsFunc(images, func(image ImageTimes) bool { return image.Modified > t.UnixNano() })
}

// imagesEdited reports whether another program may have written to an image file since a record was stored.
func (s *Store) imagesEdited(disk Disk, stored record) bool {
	images, err := disk.Images()
	if err != nil {
		return true
	}
	if stored.Images != nil {
		return stored.Images.brokenBy(images)
	}
	// Version 0.6 stores no times. It writes the record after it has closed the disk, but not at a reload.
	file, err := s.cfg.FS.Lstat(s.cfg.Record)
	return err != nil || (modifiedAfter(images, file.ModTime()) && modifiedAfter(images, s.cfg.LastWriteback))
}
