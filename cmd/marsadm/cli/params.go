package cli

import (
	"context"
	"slices"
	"strings"

	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

const aboutFlags = "Flags are names or numbers, joined by |. They apply to nodes that run the original MARS, because " +
	"marsd chooses its own algorithms."

func paramVerbs() []verb {
	out := []verb{setVerb(setting.PreferredSources, setPrefList, verb{
		help: "set the preferred order of peers to fetch logs from; no value unsets it",
		about: "This host fetches from the first listed peer that has as much of the log as itself, and otherwise " +
			"from another host that has the log. Without a list, members whose pools have the same site label relay " +
			"the logs to each other.",
		example:  "marsadm set-connect-pref-list r0 hostc,hosta",
		complete: byPlace(hostNames, nil),
	}), getVerb(setting.PreferredSources.Row, verb{
		help:    "print the preferred order of peers (nothing if unset)",
		example: "marsadm get-connect-pref-list r0",
	}), setVerb(setting.DisabledDigests, setFlags(setting.DisabledDigests.Row), verb{
		help:     "set the digests that nodes of the original MARS must not use for a resource",
		about:    aboutFlags,
		example:  "marsadm set-disabled-digests r0 'CHKSUM_MD5|CHKSUM_SHA1'",
		complete: offer(setting.Digests.Names()...),
		hidden:   true,
	}), getVerb(setting.DisabledDigests.Row, verb{
		help:    "print the disabled digests of a resource",
		example: "marsadm get-disabled-digests r0",
		hidden:  true,
	})}
	return slices.Concat(out,
		flagVerbs(setting.LogCompressions, setting.Compressions, "set the compressions of log records that the "+
			"original MARS may use"),
		flagVerbs(setting.NetCompressions, setting.Compressions,
			"set the compression of network traffic for logs and resyncs: COMPRESS_LZ4 or no setting allows it, 0 forbids it"),
		flagVerbs(setting.DisabledLogDigests, setting.Digests, "set the digests of log records that the original "+
			"MARS must not use"),
		flagVerbs(setting.DisabledNetDigests, setting.Digests, "set the digests of network traffic that the original "+
			"MARS must not use"))
}

// flagVerbs returns the commands for flags of the cluster.
func flagVerbs(s setting.Setting[setting.Text], flags setting.Flags, help string) []verb {
	return []verb{setVerb(s, setFlags(s.Row), verb{
		help:     help + "; no value unsets it",
		about:    aboutFlags,
		example:  "marsadm " + s.Row.Command + " " + flags.Names()[1],
		complete: offer(flags.Names()...),
	}), getVerb(s.Row, verb{
		help:    "print the flags of " + s.Row.Command,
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
