package main

import "mars/internal/format/wording"

// tree returns the manual page mars(5).
func tree() string {
	p := wording.NewManPage("mars", 5, "the symlink tree, the logs and the templates of MARS")
	p.Section("DESCRIPTION")
	p.Para("All state of a cluster is in symlinks below the root, usually /mars. " +
		"The path of a link is a key, its target is the value, and its time stamp decides which of two values is newer. " +
		"marsd(8) exchanges the links with the other nodes. `ls -l` shows them, and `ln -sfn VALUE PATH` changes one, " +
		"which marsd notices within a second. A link to .deleted is a tombstone, which tells the other nodes " +
		"about a deletion. H is a host, R a resource, and N a number of nine digits.")
	p.Section("THE CLUSTER")
	items(p, [][2]string{
		{"uuid", "Identity of the cluster; (any) while a node joins."},
		{"ips/ip-H", "Address of host H: ADDR or ADDR:PORT."},
		{"actual-H/time, alive", "Heartbeat, renewed every second; 1 while marsd runs."},
		{"actual-H/msg-*", "What H reports, as STAMP STAMP TEXT, or OK."},
		{"actual-H/rest-space, total-space, emergency", "Space of the root in GiB; whether space is short."},
		{"defaults-H/sync-limit", "How many initial syncs and resyncs may run at once on H."},
		{"defaults/nbd-default-export", "Resource that clients of the NBD port get when they name none."},
		{"todo-global/uuid-UUID", "Nodes that still have UUID belong to this cluster: it has been merged."},
		{"local-H/", "Requests of marsadm to marsd of the same node; never leaves the host."},
	})
	p.Section("A RESOURCE")
	p.Para("Below resource-R/:")
	items(p, [][2]string{
		{"size", "Bytes of the device."},
		{"grow-to, grown-by-zeroes", "The size that resize has asked for; the part of the device that began as zeroes."},
		{"primary", "The designated primary, or (none)."},
		{"data-H, device-H", "The backing disk at H, and the name of the device. A host with a disk is a member, " +
			"and one with only a device link is a guest."},
		{"actsize-H", "Bytes of the disk at H."},
		{"syncstatus-H, syncpos-H", "Bytes that have been synced; the position that replay must reach before the copy is consistent."},
		{"replay-H", "log-N-ORIGIN,MIN,LEN: the position that the disk of H has certainly reached, and the length of the dirty zone after it."},
		{"version-N-H", "DIGEST,log-N-ORIGIN,POS:PREDECESSOR: how long log N is as H knows it, and what came before it. " +
			"A split brain is detected from these links."},
		{"maxnr", "The highest number of a log so far."},
		{"todo-H/attach, connect, allow-replay, sync", "Switches: 1 or 0."},
		{"todo-H/emergency-limit", "When less than this percentage of the space is left, the resource enters emergency mode on H."},
		{"actual-H/is-attached, is-primary, is-copying, is-replaying, is-syncing, if-on, open-count", "The actual state on H."},
		{"actual-H/replay-code, disk-error, has-emergency, log-damage, msg-*", "The problems on H."},
		{"systemd-start-unit, systemd-stop-unit, systemd-want", "Services that follow the primary, and where they are wanted."},
		{"systemd-trigger", "A regular file that marsd rewrites when these change; for a .path unit to watch."},
		{"userspace/", "For administrators and their scripts: marsd replicates it and does not interpret it."},
		{"log-N-ORIGIN", "A transaction log, written by ORIGIN. `marsadm log-dump` prints it."},
	})
	p.Section("SYSTEMD TEMPLATES")
	p.Para("Templates are in systemd-templates below the directories of MARS_PATH. " +
		"A template NAME.service (mount, path, target, ...) yields a unit in /run/systemd/system. NAME.script yields " +
		"an executable in /etc/marsadm/systemd-generated-scripts, which is run with start or stop. Names and texts can contain:")
	items(p, [][2]string{
		{"@{VAR}", "A variable: res, resdir, mars, host, node, dev, disk, socket, start_unit, stop_unit, marsadm, cmd. " +
			"volumes has the names of the further volumes, and devs the devices of all volumes, separated by spaces. " +
			"dev.NAME, disk.NAME and socket.NAME describe the volume NAME."},
		{"@escvar{VAR}", "Its value, escaped like a path in the name of a unit."},
		{"@esc{TEXT}", "TEXT, escaped likewise."},
		{"@verbatim{TEXT}", "TEXT as it is."},
		{"@eval{MACRO}", "A macro, as `marsadm view` evaluates it."},
		{"^{VAR}", "In names: any text; it becomes the value of VAR."},
	})
	p.Para("Units that are named in Requires=, After=, Unit= and the like, or in a comment line # ALSO=NAME, " +
		"are generated as well. Comment lines with a marker: " +
		"DEFAULT_START and DEFAULT_STOP (what the word DEFAULT of set-systemd-unit stands for; " +
		"other words in capitals likewise), WATCH_START (the unit that watches systemd-trigger), ALWAYS_START, " +
		"ALWAYS_DISABLED, KEEP_RUNNING. A unit that watches, and what it starts:")
	p.Example("mars-@{res}-trigger.path\n    # WATCH_START\n    # ALWAYS_START\n    # " +
		"ALSO=mars-@{res}-trigger.service\n    [Unit]\n    StartLimitIntervalSec=0\n    [Path]\n    " +
		"PathModified=@{resdir}/systemd-trigger\n\nmars-@{res}-trigger.service\n    [Unit]\n    " +
		"StartLimitIntervalSec=0\n    [Service]\n    Type=oneshot\n    ExecStart=@{marsadm} --root=@{mars} " +
		"systemd-trigger-extern @{res}")
	p.Section("SEE ALSO")
	p.Para("marsadm(8), marsd(8); docs/internals/TREE-SCHEMA.md, docs/internals/LOG-FORMAT.md")
	return p.String()
}

func items(p *wording.ManPage, list [][2]string) {
	for _, i := range list {
		p.Item(i[0], i[1])
	}
}
