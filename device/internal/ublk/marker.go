package ublk

import (
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// The kernel stores only 64 bits for the owner of a device: the label, which has checksums of the node and of the name.
// The marker NODE/NAME is in a file beside the device, where udev can read it and where it lasts until the next boot.

const (
	charPrefix   = "/dev/ublkc"
	blockPrefix  = "/dev/ublkb"
	markerPrefix = "/dev/.mars-ublkb"
)

func markerPath(id int) string { return markerPrefix + strconv.Itoa(id) }

// Marker returns the marker of a device without asking the driver; "" if there is none.
func Marker(id int) string {
	marker, _ := os.ReadFile(markerPath(id))
	return string(marker)
}

// Names returns the names of the block devices of a node, by their markers alone.
func Names(node string) (names []string) {
	paths, _ := filepath.Glob(markerPrefix + "*") // the pattern is valid
	for _, path := range paths {
		marker, _ := os.ReadFile(path)
		name, ours := strings.CutPrefix(string(marker), node+"/")
		if _, err := os.Stat(blockPrefix + strings.TrimPrefix(path, markerPrefix)); ours && err == nil {
			names = append(names, name)
		}
	}
	return names
}

func (d *Driver) writeMarker(id int, name string) error {
	return os.WriteFile(markerPath(id), []byte(d.node+"/"+name), 0o644)
}

func (d *Driver) label(name string) uint64 {
	return uint64(crc32.ChecksumIEEE([]byte("mars/"+d.node)))<<32 | uint64(crc32.ChecksumIEEE([]byte(name)))
}

// Has reports whether the block device with this ID exists and is the one that this node has created with that name.
func (d *Driver) Has(id int, name string) (bool, error) {
	info, err := readInfo(id)
	if errors.Is(err, unix.ENODEV) {
		return false, nil
	}
	return info.state != stateDead && info.label == d.label(name), err
}

// Markers returns the markers of the block devices of all nodes on this machine, by ID.
func (d *Driver) Markers() (map[int]string, error) {
	markers := make(map[int]string)
	err := eachDevice(func(info deviceInfo) error {
		marker, err := os.ReadFile(markerPath(int(info.id)))
		node, name, _ := strings.Cut(string(marker), "/")
		if owner := (Driver{node: node}); err == nil && info.state != stateDead && info.label == owner.label(name) {
			markers[int(info.id)] = string(marker)
		}
		return nil
	})
	return markers, err
}

// Sweep removes the devices of this node that a killed process has half created or half removed. It must not run
// beside Create.
func (d *Driver) Sweep() error {
	return eachDevice(func(info deviceInfo) error {
		if info.state == stateDead && info.label>>32 == d.label("")>>32 {
			return d.Remove(int(info.id))
		}
		return nil
	})
}

func eachDevice(f func(deviceInfo) error) error {
	paths, _ := filepath.Glob(charPrefix + "*") // the pattern is valid
	for _, path := range paths {
		id, err := strconv.Atoi(strings.TrimPrefix(path, charPrefix))
		if err != nil {
			continue
		}
		info, err := readInfo(id)
		if err == nil {
			err = f(info)
		}
		// The other errors mean that the device is gone, or belongs to a user without privileges.
		if err != nil && !errors.Is(err, unix.ENODEV) && !errors.Is(err, unix.EINVAL) {
			return err
		}
	}
	return nil
}
