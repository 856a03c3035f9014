//go:build e2e

package vmtest

import (
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// droppedText is the message of mars-shutdown.service.
const droppedText = "dropping the device of r0"

// splitDevice divides r0 into mappings of 4 MiB, one for each kind of user.
const splitDevice = `modprobe dm-mod; modprobe loop; cd /dev/mapper; start=0
for name in files private lazy raid swap nvme scsi; do
	dmsetup create $name --table "0 8192 linear ` + device + ` $start"; start=$((start + 8192))
done
mkdir -p /image /private /lazy
`

// startUsers makes users that no unit stops. Each file system gets a file that stays in the cache.
const startUsers = keepCache + `for m in raid1 nvmet target_core_iblock iscsi_target_mod; do modprobe $m; done
for name in files private lazy; do mkfs.ext4 -q $name; done
mount private /private; unshare -m sh -c 'echo private >/private/last; exec sleep infinity' &>/dev/null &
until test -s /private/last; do sleep 0.1; done; umount /private

mount lazy /lazy; exec 3>/lazy/last; echo lazy >&3; sleep infinity &>/dev/null & exec 3>&-; umount -l /lazy

mount files /mnt; mkfs.ext4 -q /mnt/image 1m; mount -o loop /mnt/image /image; echo image >/image/last
mkdir /mnt/below; mount -t tmpfs none /mnt/below

mkswap swap; swapon swap

echo md0 >/sys/module/md_mod/parameters/new_array; leg=$(basename $(readlink raid)); cd /sys/block/md0/md
echo none >metadata_version; echo raid1 >level; echo 2 >raid_disks; echo $(</sys/block/$leg/dev) >new_dev
echo 0 >dev-$leg/slot; echo 2048 >component_size; echo active >array_state

mountpoint -q /sys/kernel/config || mount -t configfs none /sys/kernel/config; cd /sys/kernel/config
space=nvmet/subsystems/test/namespaces/1; mkdir -p $space; printf /dev/mapper/nvme >$space/device_path; echo 1 >$space/enable

store=$PWD/target/core/iblock_0/test; group=$PWD/target/iscsi/iqn.2000-01.test:a/tpgt_1; mapped=$group/acls/iqn.2000-01.test:b/lun_0
mkdir -p $store $group/lun/lun_0 $mapped; printf udev_path=/dev/mapper/scsi >$store/control; echo 1 >$store/enable
ln -s $store $group/lun/lun_0/link; ln -s $group/lun/lun_0 $mapped/link
`

// slowUnit has no order against marsd or the mount, and writes after the time limit that the test gives to marsd.
const slowUnit = `[Service]
TimeoutStopSec=infinity
ExecStart=/bin/sleep infinity
ExecStop=/bin/sh -c 'sleep 70; echo unit >/mnt/last'
`

// TestShutdown: each kind of user ends and writes its cache before marsd stops. If marsd has stopped long before, the
// machine powers off nevertheless.
func TestShutdown(t *testing.T) {
	testutil.Soak(t)
	n := NewNode(t, "hosta", 28*mib, withStackTools(t))
	n.Create("127.0.0.1")
	n.Sh("mkdir -p /etc/systemd/system/marsd.service.d")
	n.Write("/etc/systemd/system/marsd.service.d/limit.conf", []byte("[Service]\nTimeoutStopSec=60\n"), 0o644)
	n.startInstalled()
	n.Adm("create-resource", "r0", n.DiskPath("data"))
	n.WaitDevice()
	long(n, splitDevice+startUsers)
	n.Write("/etc/systemd/system/slow.service", []byte(slowUnit), 0o644)
	n.Run("/bin/systemctl", "start", "slow")
	n.endCleanly("poweroff")

	n.Boot()
	n.startInstalled()
	n.WaitDevice()
	long(n, splitDevice+"mount files /mnt; mount private /private; mount lazy /lazy; mount -o loop /mnt/image /image")
	if got := n.Sh("cat /{mnt,image,private,lazy}/last"); got != "unit\nimage\nprivate\nlazy\n" {
		t.Errorf("the last writes before the shutdown are %q", got)
	}

	n.Sh("echo cached >/mnt/lost; systemctl stop marsd")
	if !strings.Contains(n.systemctlEnd("poweroff"), droppedText) {
		t.Errorf("the device without a marsd was not dropped\n%s", n.tail())
	}
}
