package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// task is a line of the overview: the usual form of a command, and what it is for.
type task struct{ command, args, purpose string }

// mainTasks has the commands with which the manual runs a cluster, from its setup to its restore.
var mainTasks = []task{
	{"setup", "", "make this machine a node of a cluster"},
	{"apply", "FILE", "apply the desired state in cluster.yaml"},
	{"export", "", "print the desired state as cluster.yaml"},
	{"status", "", "show the problems, nodes and resources"},
	{"why", "RES", "explain a resource, and what to type next"},
	{"events", "--since 24h", "show what has happened, and who did it"},
	{"report", "", "show RPO, RTO and drills of the last 30 days"},
	{"primary", "RES", "hand one resource over to this node"},
	{"delete-resource", "RES", "delete a resource and its copies"},
	{"drain", "NODE", "hand over its services before maintenance"},
	{"failover", "--from NODE", "fail over its services after it has failed"},
	{"failback", "NODE", "move its services back after its return"},
	{"evacuate", "NODE", "move its copies to other nodes"},
	{"leave-cluster", "", "remove this node, or with --host a dead one"},
	{"timeline", "RES", "show the recovery window and restore points"},
	{"snapshot", "RES NAME --at TIME", "open an earlier point in time as a device"},
	{"rewind", "RES --to TIME", "point-in-time recovery: roll a resource back"},
	{"verify", "RES", "scrub the copies; --repair corrects them"},
	{"archive", "key|list|check|open", "create archive keys, or inspect an archive"},
	{"restore", "TARGET --all", "disaster recovery from a backup target"},
}

// overview returns the help for the main commands. It fits a screen of 24 lines.
func overview() string {
	var b strings.Builder
	b.WriteString(synopsis + "Disaster recovery and high availability for block devices. Main commands:\n")
	for _, t := range mainTasks {
		fmt.Fprintf(&b, "  %-28s %s\n", t.command+" "+t.args, t.purpose)
	}
	b.WriteString("marsadm help COMMAND shows options like --dry-run; help --verbose lists all.\n")
	return b.String()
}

// originalCommands returns the names of the commands that come from the original, and of those that read its settings.
func originalCommands() []string {
	names := strings.Fields(`
		create-cluster join-cluster merge-cluster merge-cluster-check merge-cluster-list create-uuid
		lowlevel-ls-host-ips lowlevel-set-host-ip lowlevel-delete-host
		create-resource join-resource leave-resource delete-resource activate-guest deactivate-guest
		primary secondary invalidate fake-sync set-replay resize
		set-connect-pref-list get-connect-pref-list set-disabled-digests get-disabled-digests
		set-global-enabled-log-compressions get-global-enabled-log-compressions
		set-global-enabled-net-compressions get-global-enabled-net-compressions
		set-global-disabled-log-digests get-global-disabled-log-digests
		set-global-disabled-net-digests get-global-disabled-net-digests
		set-emergency-limit get-emergency-limit set-global-sync-limit-value get-global-sync-limit-value
		set-link get-link delete-file`)
	for _, v := range slices.Concat(switchVerbs(), waitVerbs(), maintenanceVerbs(), systemdVerbs(), viewVerbs(), originalVerbs()) {
		names = append(names, v.name)
	}
	return names
}

// helpGroups returns all commands in the order of the help and the reference: the main commands, the further ones by
// their subjects, and those of the original.
func helpGroups() []group {
	main := group{title: "Main commands"}
	for _, t := range mainTasks {
		main.verbs = append(main.verbs, *findVerb(t.command))
	}
	list := []group{main}
	original := group{title: "Commands of the original MARS"}
	originalNames := originalCommands()
	for _, subject := range groups() {
		further := group{title: subject.title}
		for _, v := range subject.verbs {
			switch {
			case isMainCommand(v.name):
			case slices.Contains(originalNames, cmp.Or(v.aliasOf, v.name)):
				original.verbs = append(original.verbs, v)
			default:
				further.verbs = append(further.verbs, v)
			}
		}
		if len(further.verbs) > 0 {
			list = append(list, further)
		}
	}
	return append(list, original)
}

func isMainCommand(name string) bool {
	return slices.ContainsFunc(mainTasks, func(t task) bool { return t.command == name })
}
