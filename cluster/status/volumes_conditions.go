package status

// volumeConditions is the part of Conditions about volumes and a resize.
var volumeConditions table

// The conditions of volumeConditions.
var (
	condResizeDiskSmall = volumeConditions.add("resize-disk-small", Critical, "",
		"the disk {disk} of {host} has {have}, but the new size of {res} is {size}",
		"{host} cannot store the new part. Enlarge the disk to {bytes} bytes; marsd then continues by itself. "+
			"The action shows the file or the device behind that path",
		"ls -l {disk}", "{host}")
	condResizeZeroing = volumeConditions.add("resize-zeroing", Info, "",
		"{host} prepares its disk {disk} for the new size of {size}{progress}",
		"until then the device has its old size on {host}, and writes to the new part wait in the log", "", "")
	condVolumeNoDisk = volumeConditions.add("volume-no-disk", Warning, "",
		"{member} has no disk for the volume {volume} ({size})",
		"{promotion}", "marsadm add-volume {res} {volume} DISK", "{member}")
	condVolumeDiskUnusable = volumeConditions.add("volume-disk-unusable", Warning, "",
		"{member} cannot use its disk for the volume {volume}: {error}",
		"{promotion}. Check that {volumedisk} exists and has {bytes} bytes; marsd then copies the volume by itself",
		"ls -l {volumedisk}", "{member}")
	CondVolumeCopying = volumeConditions.add("volume-copying", Warning, "", "{host} copies {volumes}{progress}",
		"until then {host} can be promoted only without {volumes}. Watch that the remaining amount shrinks",
		"marsadm view --watch {res}", "{host}", InProgress)
	condVolumeCopyPaused = volumeConditions.add("volume-copy-paused", Warning, "replication",
		"the copy of {volumes} to {host} is paused, {left} left",
		"{host} can be promoted only without {volumes}",
		"marsadm resume-sync {res}", "{host}")
	condVolumeCopyWaiting = volumeConditions.add("volume-copy-waiting", Warning, "",
		"the copy of {volumes} to {host} waits, {left} left{reason}",
		"{host} can be promoted only without {volumes}{hint}",
		"{command}", "{at}")
	CondVolumesDiffer = volumeConditions.add("volumes-differ", Critical, "",
		"the volumes on {member} do not match those of the resource, for example after changes on both sides of a "+
			"split brain",
		"{member} gets no new data. The action compares all its disks with those of the primary {primary}, and "+
			"overwrites what differs",
		"marsadm invalidate {res}", "{member}", RepairedByInvalidate)
	condVolumesDifferPrimary = volumeConditions.add("volumes-differ-primary", Critical, "",
		"{member} is designated as primary, but its volumes do not match those of the resource",
		"the resource is down. {choice}",
		"{command}", "{at}", NotServed)
	condPrimaryLacksVolume = volumeConditions.add("primary-lacks-volume", Critical, "replication",
		"{host} is designated as primary, but has no copy of {volumes}",
		"the resource is down. {choice}",
		"{command}", "{at}", NotServed)
	condSizeMissing = volumeConditions.add("size-missing", Critical, "",
		"the symlink that stores the size of the resource is missing",
		"no member can open its disk after a restart of marsd",
		"{command}", "{at}")
)
