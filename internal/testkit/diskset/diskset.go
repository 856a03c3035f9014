// Package diskset reads and writes the disks of a resource with several volumes as one image of its address space. It
// walks the segments by itself, so that a mistake in the arithmetic of package volume does not hide.
package diskset

import (
	"fmt"

	"mars/internal/format/volume"
)

// Disks has the content of the disks by volume.
type Disks map[string][]byte

// Split returns the content of each volume in an image of the address space.
func Split(l volume.Layout, img []byte) Disks {
	disks := Disks{}
	for _, s := range l {
		if !s.Hole {
			disks[s.Volume] = append(disks[s.Volume], img[:s.Len]...)
		}
		img = img[s.Len:]
	}
	return disks
}

// Join returns the image of the address space. A hole has zeroes. read returns the disk of a volume.
func Join(l volume.Layout, read func(name string) ([]byte, error)) (img []byte, err error) {
	rest := Disks{}
	for _, s := range l {
		if s.Hole {
			img = append(img, make([]byte, s.Len)...)
			continue
		}
		disk, seen := rest[s.Volume]
		if !seen {
			if disk, err = read(s.Volume); err != nil {
				return nil, err
			}
		}
		if int64(len(disk)) < s.Len {
			return nil, fmt.Errorf("the disk of volume %q is too small for the layout %v", s.Volume, l)
		}
		img, rest[s.Volume] = append(img, disk[:s.Len]...), disk[s.Len:]
	}
	return img, nil
}

// Path returns the path of the disk of a volume, beside that of the first one.
func Path(first, name string) string {
	if name == volume.First {
		return first
	}
	return first + "." + name
}
