package finding

// VolumeConditions is the part of status.Conditions about volumes and a resize.
var VolumeConditions = []Row{
	{"resize-disk-small", Critical, "", "the disk {disk} of {host} has {have}, but the new size of {res} is {size}",
		"{host} cannot store the new part. Enlarge the disk to {bytes} bytes; marsd then goes on by itself",
		"ls -l {disk}", "{host}"},
	{"resize-zeroing", Info, "", "{host} prepares its disk {disk} for the new size of {size}{progress}",
		"until then the device has its old size on {host}, and writes to the new part wait in the log", "", ""},
	{"volume-no-disk", Warning, "", "{member} has no disk for the volume {volume} ({size})",
		"{takeover}", "marsadm add-volume {res} {volume} DISK", "{member}"},
	{"volume-disk-unusable", Warning, "", "{member} cannot use its disk for the volume {volume}: {error}",
		"{takeover}. When {volumedisk} is there and has {bytes} bytes, marsd copies the volume by itself",
		"ls -l {volumedisk}", "{member}"},
	{"volume-copying", Warning, "", "{host} copies {volumes}{progress}",
		"until then {host} can take over only without {volumes}", "marsadm view --watch {res}", "{host}"},
	{"volume-copy-paused", Warning, "replication", "the copy of {volumes} to {host} is paused, {left} left",
		"{host} can take over only without {volumes}", "marsadm resume-sync {res}", "{host}"},
	{"volume-copy-waiting", Warning, "", "the copy of {volumes} to {host} waits, {left} left{reason}",
		"{host} can take over only without {volumes}{hint}", "{command}", "{at}"},
	{"volumes-differ", Critical, "",
		"the volumes on {member} do not fit those of {res}, for example after changes on both sides of a split brain",
		"{member} gets no new data. The action compares all its disks with those of the primary {primary}, " +
			"and overwrites what differs",
		"marsadm invalidate {res}", "{member}"},
	{"volumes-differ-primary", Critical, "", "{member} is designated as primary, but its volumes do not fit those of {res}",
		"no node serves {res}. {choice}", "{command}", "{at}"},
	{"volumes-older-release", Critical, "", "marsd on {member} is a release that knows no volumes",
		"{member} does not open its disks for {res}, and gets no new data. " +
			"Install the release of the other members there before the action",
		"systemctl restart marsd", "{member}"},
	{"primary-lacks-volume", Critical, "replication", "{host} is designated as primary, but has no copy of {volumes}",
		"no node serves {res}. {choice}", "{command}", "{at}"},
	{"size-missing", Critical, "", "the link with the size of {res} is missing",
		"no member can open its disk after a restart of marsd", "{command}", "{at}"},
}
