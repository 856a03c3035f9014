package cli

import (
	"context"
	"path/filepath"
	"strings"

	"mars/cluster/command/change"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

func linkVerbs() []verb {
	return []verb{storeVerb(setting.EmergencyLimit, verb{
		aliases: []string{"emergency-limit"},
		help:    "set how much space must stay free before the resource enters emergency mode",
		about: "When less than PERCENT of the space beyond the reserves of marsd is free on this host, the resource " +
			"continues without a log. A higher value triggers emergency mode earlier, and 0 removes the limit.",
		example:  "marsadm set-emergency-limit r0 20",
		complete: offer("0", "5", "10", "20", "30", "50"),
	}), getVerb(setting.EmergencyLimit.Row, verb{
		help:    "print the emergency limit (nothing if unset)",
		example: "marsadm get-emergency-limit r0",
	}), setVerb(setting.SyncMode, setSyncMode, verb{
		help: "choose asynchronous, semi-synchronous or synchronous replication",
		about: "In asynchronous mode (async), a FLUSH waits only for the log of the primary. In synchronous mode " +
			"(sync), it also waits until MEMBERS (1) other members have the log on their disks, so a failover loses no " +
			"confirmed write (RPO 0). In semi-synchronous mode (near), it waits at most MILLISECONDS (100). After a " +
			"timeout the resource is degraded, and replicates asynchronously until the members have caught up.",
		example: "marsadm set-sync-mode r0 near 1 50",
		options: uses(optMinCopies),
	}), getVerb(setting.SyncMode.Row, verb{
		help:    "print the sync mode",
		example: "marsadm get-sync-mode r0",
	}), setVerb(setting.SyncDurable, setSyncDurable, verb{
		help: "set whether members confirm a write only when it is on their disk",
		about: "The default is on: in synchronous and semi-synchronous mode each FLUSH waits for a sync on the member, like " +
			"protocol C of DRBD. With off, a member confirms a write as soon as it is in its page cache. That is faster, " +
			"but a power failure of all nodes after which the primary is lost can lose flushed writes.",
		example: "marsadm set-sync-durable r0 off",
	}), setVerb(setting.BlockSize, setBlockSize, verb{
		help: "set the logical block size of a resource or volume, on every member",
		about: "create-resource uses the block size of the disk, or 512 for a file. A partition table and most file " +
			"systems work only with the block size that they were created for. An existing device keeps its block " +
			"size, and the new one applies at the next promotion. --nbd-block-size of marsd overrides the setting.",
		example:  "marsadm set-block-size r0 4096",
		ofVolume: true,
	}), getVerb(setting.BlockSize.Row, verb{
		help:     "print the block size of a resource or volume",
		about:    "Prints nothing if no block size was ever stored. marsd then chooses one when it creates the next block device.",
		example:  "marsadm get-block-size r0",
		ofVolume: true, each: getBlockSize,
	}), setVerb(setting.CheckLimits, setCheckLimits, verb{
		help: "set the thresholds at which why and check report a resource",
		about: "NAME is lag (seconds behind the primary), rest (backlog: bytes of log not yet replayed) or silent " +
			"(seconds that a member is unreachable). The options of check take precedence.",
		example: "marsadm set-check-limits r0 lag=60:600 silent=30:120",
	}), getVerb(setting.CheckLimits.Row, verb{
		help:    "print the thresholds of a resource",
		example: "marsadm get-check-limits r0",
	}), setVerb(setting.ReplayDelay, setReplayDelay, verb{
		help: "delay replay on this replica, to guard against mistakes; 0 = catch up",
		about: "The replica fetches the log at once, but replays it only when it is SECONDS old, so it still has " +
			"data that was deleted by mistake. pause-replay preserves that state, and the value 0 lets the replica " +
			"catch up.",
		example: "marsadm set-replay-delay r0 3600",
	}), getVerb(setting.ReplayDelay.Row, verb{
		help:    "print the replay delay",
		example: "marsadm get-replay-delay r0",
	}), storeVerb(setting.SyncLimit, verb{
		aliases: []string{"set-sync-limit-value"},
		help:    "limit how many initial syncs and resyncs run at once here; 0 = no limit",
		example: "marsadm set-global-sync-limit-value 2",
	}), getVerb(setting.SyncLimit.Row, verb{
		aliases: []string{"get-sync-limit-value"},
		help:    "print the limit for concurrent initial syncs and resyncs",
		example: "marsadm get-global-sync-limit-value",
		run:     getSyncLimit,
	}), setVerb(setting.AnyLink, setLink, verb{
		help: "set a link below a userspace directory",
		about: "PATH is absolute or relative to the root. A link outside of userspace needs --force, because marsd " +
			"acts on such links.",
		example: "marsadm set-link yes userspace/backup-done",
	}), {
		name: "get-link", args: "PATH",
		help:    "print the value of a link",
		example: "marsadm get-link uuid",
		min:     1, max: 1, readOnly: true, run: getLink,
	}, {
		name: "delete-file", args: "PATH",
		help: "delete a link or a logfile, and leave a tombstone",
		about: "A missing path is not an error. A path outside of userspace needs --force, because marsd does not " +
			"check whether it is still needed.",
		example: "marsadm delete-file userspace/backup-done",
		min:     1, max: 1, run: deleteFile,
	}}
}

func setCheckLimits(_ context.Context, j *job, t setting.Text) error {
	if t.Stored == "" { // the tombstone also deletes limits that have not arrived here
		return j.Apply([]change.Op{change.Delete(schema.CheckLimits.Of(j.Res).Path)})
	}
	return j.store(setting.CheckLimits.Row, t)
}

func getSyncLimit(_ context.Context, s *session, _ []string) error {
	v, ok := inForce(s.Status(), schema.SyncLimit.Of(s.Host).Path)
	if !ok {
		return refusal.New("marsadm set-global-sync-limit-value N", "it is not set on %s", s.Host)
	}
	s.print("%s\n", v.Stored)
	return nil
}

// relative returns the path of a link relative to the root. path is absolute or relative to the root.
func (s *session) relative(path string) (string, error) {
	rel := path
	if filepath.IsAbs(path) {
		var err error
		if rel, err = filepath.Rel(s.Tree.Root(), filepath.Clean(path)); err != nil || strings.HasPrefix(rel, "..") {
			return "", refusal.Usage("path %q is not below the root %s", path, s.Tree.Root())
		}
	}
	if err := symlinktree.ValidPath(rel); err != nil {
		return "", refusal.Usage("path %q: %v", path, err)
	}
	return rel, nil
}

// checkUserspace refuses links outside of userspace directories unless forced: marsd acts upon them.
func checkUserspace(rel string, force bool) error {
	if dir := schema.Find(rel).Dir; dir != schema.UserspaceDir.Row && dir != schema.ResourceUserspaceDir.Row && !force {
		return refusal.New("choose a path below a userspace directory, or --force if you know what marsd makes of it",
			"%s is not below a userspace directory", rel)
	}
	return nil
}

func setLink(_ context.Context, j *job, links []setting.Pair[string]) error {
	var batch []change.Op
	for _, link := range links {
		rel, err := j.relative(link.Name)
		if err != nil {
			return err
		}
		if err := checkUserspace(rel, j.Force); err != nil {
			return err
		}
		batch = append(batch, change.Set(rel, link.Value))
	}
	return j.Apply(batch)
}

func getLink(_ context.Context, s *session, args []string) error {
	rel, err := s.relative(args[0])
	if err != nil {
		return err
	}
	v, ok := s.Tree.Get(rel)
	if !ok {
		return refusal.NotFound.New("", "no link %s/%s", s.Tree.Root(), rel)
	}
	s.print("%s\n", v)
	return nil
}

func deleteFile(_ context.Context, s *session, args []string) error {
	rel, err := s.relative(args[0])
	if err != nil {
		return err
	}
	if err := checkUserspace(rel, s.Force); err != nil {
		return err
	}
	// The tree would make missing directories, even for a typing error.
	dir := filepath.Dir(filepath.Join(s.Tree.Root(), rel))
	if st, err := s.env.FS.Lstat(dir); err != nil || !st.IsDir() {
		return refusal.New("", "no directory %s", dir)
	}
	return s.Apply([]change.Op{change.Delete(rel)})
}
