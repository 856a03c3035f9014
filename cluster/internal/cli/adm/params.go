package adm

import (
	"context"
	"slices"
	"strings"

	"mars/cluster/internal/command/rules"
	"mars/cluster/internal/model/refusal"
	"mars/cluster/internal/model/setting"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

const aboutFlags = "Flags are names or numbers, joined by |. They concern nodes that run the original; marsd chooses for itself."

func paramVerbs() []verb {
	out := []verb{setVerb(setting.PreferredSources, setPrefList, verb{
		help: "peers in the order in which logs are fetched from them; nothing = no order",
		about: "The first one that has as much of the log as this host is asked; if none has, another host that has it. " +
			"Without a list, members whose pools have the same label site pass the logs on to each other.",
		example:  "marsadm set-connect-pref-list r0 hostc,hosta",
		complete: byPlace(hostNames, nil),
	}), getVerb(setting.PreferredSources.Row, verb{
		help:    "print it (nothing if unset)",
		example: "marsadm get-connect-pref-list r0",
	}), setVerb(setting.DisabledDigests, setFlags(setting.DisabledDigests.Row), verb{
		help:     "digests that nodes of the original must not use for a resource",
		about:    aboutFlags,
		example:  "marsadm set-disabled-digests r0 'CHKSUM_MD5|CHKSUM_SHA1'",
		complete: offer(setting.Digests.Names()...),
		hidden:   true,
	}), getVerb(setting.DisabledDigests.Row, verb{
		help:    "print them",
		example: "marsadm get-disabled-digests r0",
		hidden:  true,
	})}
	return slices.Concat(out,
		flagVerbs(setting.LogCompressions, setting.Compressions, "compressions of log records that the original may use"),
		flagVerbs(setting.NetCompressions, setting.Compressions,
			"compressions of the network traffic of log and sync: COMPRESS_LZ4 or none set allows it, 0 forbids it"),
		flagVerbs(setting.DisabledLogDigests, setting.Digests, "digests of log records that the original must not use"),
		flagVerbs(setting.DisabledNetDigests, setting.Digests, "digests of its network traffic"))
}

// flagVerbs returns the commands for flags of the cluster.
func flagVerbs(s setting.Setting[setting.Text], flags setting.Flags, help string) []verb {
	return []verb{setVerb(s, setFlags(s.Row), verb{
		help:     help + "; nothing = unset",
		about:    aboutFlags,
		example:  "marsadm " + s.Row.Command + " " + flags.Names()[1],
		complete: offer(flags.Names()...),
	}), getVerb(s.Row, verb{
		help:    "print them",
		example: "marsadm get-global-" + s.Row.Key,
		hidden:  true,
	})}
}

func setFlags(row *setting.Row) func(context.Context, *job, setting.Text) error {
	return func(_ context.Context, j *job, t setting.Text) error {
		err := j.store(row, t)
		if err == nil && t.Stored != "" && row != setting.NetCompressions.Row {
			j.Warn("%s concerns nodes that run the original: marsd chooses digests and compression by itself", row.Path(schema.Names{Res: j.Res}))
		}
		return err
	}
}

func setPrefList(_ context.Context, j *job, hosts []string) error {
	for _, h := range hosts {
		if !schema.Address.Of(h).Exists(j.Tree) {
			return refusal.NotFound.New("hosts of this cluster: "+rules.Words(symlinktree.Hosts(j.Tree)), "no host %s in the cluster", h)
		}
	}
	return j.store(setting.PreferredSources.Row, setting.Text{Stored: strings.Join(hosts, ",")})
}
