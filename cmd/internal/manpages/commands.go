package main

// commandsPage returns docs/reference/COMMANDS.md, with the given help of marsadm.
func commandsPage(reference string) string {
	return generatedMarker + ` from the help of marsadm -->
# All commands of marsadm

` + "`marsadm help COMMAND`" + ` prints the same texts. [Options](#options) can come before or after the command.
[VALUES](VALUES.md) explains durations, points in time and sizes, and [CLI-JSON](CLI-JSON.md) the output for programs.

The [main commands](#main-commands) suffice to run a cluster. The groups after them are for rarer tasks and for scripts.
The [commands of the original MARS](#commands-of-the-original-mars) come last. You need some of them for resources on
your own disks, and when the status advises them.

` + reference
}
