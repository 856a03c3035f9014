package adm

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"mars/cluster/internal/admin/change"
	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/admin/rules"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

const aboutFlags = "Flags are names or numbers, joined by |. They concern nodes that run the original; marsd chooses for itself."

func paramVerbs() []verb {
	out := []verb{{
		name: "set-connect-pref-list", args: "RES [HOST,HOST...]",
		help:     "peers in the order in which logs are fetched from them; nothing = no order",
		about:    "The first one that has as much of the log as this host is asked; if none has, another host that has it.",
		example:  "marsadm set-connect-pref-list r0 hostc,hosta",
		complete: byPlace(hostNames, nil),
		res:      oneRes, max: -1, each: setPrefList,
	}, {
		name: "get-connect-pref-list", args: "RES",
		help:    "print it (nothing if unset)",
		example: "marsadm get-connect-pref-list r0",
		res:     oneRes, readOnly: true, each: getPrefList,
	}, {
		name: "set-disabled-digests", args: "RES FLAGS",
		help:     "digests that nodes of the original must not use for a resource",
		about:    aboutFlags,
		example:  "marsadm set-disabled-digests r0 'CHKSUM_MD5|CHKSUM_SHA1'",
		complete: offerFlags(digestFlags),
		hidden:   true, res: oneRes, guests: true, max: -1,
		each: func(_ context.Context, j *job) error {
			return j.setFlags(schema.DisabledDigests.Of(j.Res).Path, digestFlags, j.args)
		},
	}, {
		name: "get-disabled-digests", args: "RES",
		help:    "print them",
		example: "marsadm get-disabled-digests r0",
		hidden:  true, res: oneRes, readOnly: true,
		each: func(_ context.Context, j *job) error { return j.printLink(schema.DisabledDigests.Of(j.Res).Path) },
	}}
	for _, p := range []struct {
		link  *schema.Link[uint32]
		flags []flagName
		what  string
	}{
		{schema.LogCompressions, compressionFlags, "compressions of log records that the original may use"},
		{schema.NetCompressions, compressionFlags,
			"compressions of the network traffic of log and sync: COMPRESS_LZ4 or none set allows it, 0 forbids it"},
		{schema.DisabledLogDigests, digestFlags, "digests of log records that the original must not use"},
		{schema.DisabledNetDigests, digestFlags, "digests of its network traffic"},
	} {
		path := p.link.Path
		out = append(out,
			verb{name: "set-global-" + p.link.Row.Name(), args: "[FLAG|FLAG...]", help: p.what + "; nothing = unset", max: -1,
				about: aboutFlags, example: "marsadm set-global-" + p.link.Row.Name() + " " + p.flags[1].name, complete: offerFlags(p.flags),
				run: func(_ context.Context, s *session, args []string) error { return s.setFlags(path, p.flags, args) }},
			verb{name: "get-global-" + p.link.Row.Name(), hidden: true, help: "print them", readOnly: true,
				example: "marsadm get-global-" + p.link.Row.Name(),
				run:     func(_ context.Context, s *session, _ []string) error { return s.printLink(path) }})
	}
	return out
}

// inForce returns the value of a link, or what marsd uses instead of a broken one.
func (s *session) inForce(path string) (string, bool) {
	text, ok := s.context(string(s.Res)).Tree.Get(path)
	return plainNumber(path, text), ok
}

// plainNumber returns the value of a numeric link without the text after its number, which marsd ignores. Other values stay.
func plainNumber(path, text string) string {
	value, err := schema.Find(path).Decode(text)
	if n, numeric := value.(int64); numeric && err == nil {
		return strconv.FormatInt(n, 10)
	}
	return text
}

// printLink prints a parameter, or nothing if it is not set.
func (s *session) printLink(path string) error {
	if v, ok := s.inForce(path); ok {
		s.print("%s\n", v)
	}
	return nil
}

// printLinkOr prints a parameter, or standard, the value that applies if it is not set.
func (s *session) printLinkOr(path, standard string) error {
	if _, ok := s.inForce(path); !ok {
		s.print("%s\n", standard)
	}
	return s.printLink(path)
}

// flagName is the name of a bit that stands for an algorithm in links.
type flagName struct {
	name string
	bit  uint32
}

var (
	digestFlags = []flagName{
		{"CHKSUM_MD5_OLD", 0x10000}, {"CHKSUM_MD5", 0x20000}, {"CHKSUM_CRC32C", 0x40000}, {"CHKSUM_CRC32", 0x80000},
		{"CHKSUM_SHA1", 0x100000},
	}
	compressionFlags = []flagName{{"COMPRESS_LZO", 0x1000000}, {"COMPRESS_LZ4", 0x2000000}, {"COMPRESS_ZLIB", 0x4000000}}
)

func offerFlags(known []flagName) completion {
	return offer(lists.Map(known, func(f flagName) string { return f.name })...)
}

// barList splits a list in which '|' separates items, too.
func barList(text string) []string { return input.Words(strings.ReplaceAll(text, "|", ",")) }

// parseFlags reads names and numbers (decimal, 0x hexadecimal, 0 octal) that are
// separated by '|' or blanks.
func parseFlags(text string, known []flagName) (uint32, error) {
	var names []string
	all := uint32(0)
	for _, k := range known {
		names, all = append(names, k.name), all|k.bit
	}
	mask := uint32(0)
	for _, word := range barList(text) {
		bit := uint32(0)
		for _, k := range known {
			if strings.EqualFold(word, k.name) {
				bit = k.bit
			}
		}
		if n, err := strconv.ParseUint(word, 0, 32); bit == 0 && err == nil {
			if bit = uint32(n); bit&^all != 0 {
				return 0, refusal.Usage("0x%08x has bits beyond 0x%08x (%s)", bit, all, strings.Join(names, "|"))
			}
		} else if bit == 0 {
			return 0, &refusal.UsageError{Reason: fmt.Sprintf("unknown flag %q", word), Hint: "known here: " + strings.Join(names, "|")}
		}
		mask |= bit
	}
	return mask, nil
}

// setFlags writes a flag link, or deletes it when no flags are given.
func (s *session) setFlags(path string, known []flagName, args []string) error {
	text := strings.Join(args, "|")
	if strings.TrimSpace(text) == "" {
		return s.unset(path)
	}
	mask, err := parseFlags(text, known)
	if err != nil {
		return err
	}
	if err := s.Apply([]change.Op{change.Set(path, fmt.Sprintf("0x%08x", mask))}); err != nil {
		return err
	}
	if path == schema.NetCompressions.Path {
		return nil
	}
	s.Warn("%s concerns nodes that run the original: marsd chooses digests and compression by itself", path)
	return nil
}

func (s *session) unset(path string) error {
	if !rules.Has(s.Tree, path) {
		s.Detail("%s is not set", path)
		return nil
	}
	return s.Apply([]change.Op{change.Delete(path)})
}

func setPrefList(_ context.Context, j *job) error {
	var hosts []string
	for _, h := range barList(strings.Join(j.args, ",")) {
		if !schema.Address.Of(h).Exists(j.Tree) {
			return refusal.NotFound.New("hosts of this cluster: "+rules.Words(symlinktree.Hosts(j.Tree)), "no host %s in the cluster", h)
		}
		hosts = append(hosts, h)
	}
	if len(hosts) == 0 {
		return j.unset(schema.PreferredSources.Of(j.Res, j.Host).Path)
	}
	return j.Apply([]change.Op{change.Set(schema.PreferredSources.Of(j.Res, j.Host).To(hosts))})
}

func getPrefList(_ context.Context, j *job) error {
	return j.printLink(schema.PreferredSources.Of(j.Res, j.Host).Path)
}
