package linux

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// This file lists what the storage targets of the kernel export: nvmet for NVMe, and LIO for iSCSI and other transports
// of SCSI. They open devices and files without a process, so only configfs shows them.

// TargetKind is the protocol of a target.
type TargetKind string

// The kinds of targets.
const (
	NVMe TargetKind = "NVMe"
	SCSI TargetKind = "SCSI"
)

// Target is an enabled namespace of nvmet, or an enabled backstore of LIO.
type Target struct {
	Kind TargetKind
	Name string // SUBSYSTEM/NAMESPACE or HBA/BACKSTORE
	Dir  string // its directory in configfs
	// Path is the device or file that it has opened. It can be a link that has changed or disappeared since.
	Path string
}

// String identifies the target on this machine.
func (t Target) String() string { return fmt.Sprintf("%s target %s", t.Kind, t.Name) }

// ListTargets returns all targets; none if configfs is not mounted. sysDir is /sys except in tests.
func ListTargets(sysDir string) []Target {
	configfs := filepath.Join(sysDir, "kernel", "config")
	return append(namespaces(configfs), backstores(configfs)...)
}

func namespaces(configfs string) (list []Target) {
	for _, dir := range enabledDirs(filepath.Join(configfs, "nvmet/subsystems/*/namespaces/*")) {
		subsystem := filepath.Base(filepath.Dir(filepath.Dir(dir)))
		name := subsystem + "/" + filepath.Base(dir)
		list = append(list, Target{Kind: NVMe, Name: name, Dir: dir, Path: attribute(dir, "device_path")})
	}
	return list
}

func backstores(configfs string) (list []Target) {
	for _, dir := range enabledDirs(filepath.Join(configfs, "target/core/*/*")) {
		path := backstorePath(attribute(dir, "info"))
		if path == "" {
			continue
		}
		name := filepath.Base(filepath.Dir(dir)) + "/" + filepath.Base(dir)
		list = append(list, Target{Kind: SCSI, Name: name, Dir: dir, Path: path})
	}
	return list
}

// Parts of the attribute info of a backstore. Its attribute udev_path is only a label, which can be empty.
var (
	blockInfo = regexp.MustCompile(`iBlock device: (\S+)`)
	fileInfo  = regexp.MustCompile(`File: (.+)  Size: `)
)

// backstorePath returns Target.Path; "" for other kinds of backstores, such as a RAM disk.
func backstorePath(info string) string {
	if match := blockInfo.FindStringSubmatch(info); match != nil {
		return "/dev/" + match[1]
	}
	if match := fileInfo.FindStringSubmatch(info); match != nil {
		return match[1]
	}
	return ""
}

// enabledDirs returns the directories that match a pattern, and whose attribute enable is set.
func enabledDirs(pattern string) (enabled []string) {
	dirs, _ := filepath.Glob(pattern) // the pattern is valid
	for _, dir := range dirs {
		if attribute(dir, "enable") == "1" {
			enabled = append(enabled, dir)
		}
	}
	return enabled
}

// attribute returns "" if the attribute cannot be read, as when its target has just been removed.
func attribute(dir, name string) string {
	value, _ := os.ReadFile(filepath.Join(dir, name))
	return strings.TrimSpace(string(value))
}
