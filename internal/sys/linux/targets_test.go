package linux

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/fstest"
)

// The attributes have the formats of Linux 6.12.
func TestList(t *testing.T) {
	const status = "Status: DEACTIVATED  Max Queue Depth: 0  SectorSize: 512  HwMaxSectors: 16384\n        "
	attributes := map[string]string{
		"nvmet/subsystems/nqn.a:b/namespaces/1/enable":      "1",
		"nvmet/subsystems/nqn.a:b/namespaces/1/device_path": "/dev/mars/r0",
		"nvmet/subsystems/nqn.a:b/namespaces/2/enable":      "0",
		"nvmet/subsystems/nqn.a:b/namespaces/2/device_path": "/dev/mars/r1",

		"target/core/fileio_1/hba_info":    "HBA Index: 2 plugin: fileio version: v5.0",
		"target/core/fileio_1/file/enable": "1",
		"target/core/fileio_1/file/info":   status + "TCM FILEIO ID: 0        File: /srv/a b  Size: 0  Mode: O_DSYNC Async: 0",
		"target/core/fileio_1/off/enable":  "0",
		"target/core/fileio_1/off/info":    status + "TCM FILEIO ID: 0        File: /srv/c  Size: 0  Mode: O_DSYNC Async: 0",
		"target/core/iblock_0/disk/enable": "1",
		"target/core/iblock_0/disk/info":   status + "iBlock device: nbd2  UDEV PATH: /dev/mars/r2  readonly: 0",
		"target/core/rd_mcp_2/ram/enable":  "1",
		"target/core/rd_mcp_2/ram/info":    status + "TCM RamDisk ID: 0  RamDisk Makeup: rd_mcp",
	}
	sys := t.TempDir()
	if got := ListTargets(sys); got != nil {
		t.Errorf("without configfs: %v", got)
	}

	files := fstest.MapFS{}
	for path, value := range attributes {
		files[path] = &fstest.MapFile{Data: []byte(value + "\n")}
	}
	configfs := filepath.Join(sys, "kernel/config")
	if err := os.CopyFS(configfs, files); err != nil {
		t.Fatal(err)
	}
	want := []Target{
		{NVMe, "nqn.a:b/1", configfs + "/nvmet/subsystems/nqn.a:b/namespaces/1", "/dev/mars/r0"},
		{SCSI, "fileio_1/file", configfs + "/target/core/fileio_1/file", "/srv/a b"},
		{SCSI, "iblock_0/disk", configfs + "/target/core/iblock_0/disk", "/dev/nbd2"},
	}
	if got := ListTargets(sys); !slices.Equal(got, want) {
		t.Errorf("got %#v\nwant %#v", got, want)
	}
}
