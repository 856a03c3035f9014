package adm

import (
	"context"
	"path/filepath"
	"strings"

	"mars/cluster/internal/admin/change"
	"mars/cluster/internal/admin/refusal"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

func linkVerbs() []verb {
	return []verb{{
		name: "set-emergency-limit", args: "RES PERCENT", aliases: []string{"emergency-limit"},
		help: "how much space must be left, or the resource enters emergency mode",
		about: "When less than PERCENT of the space beyond the reserves of marsd is left on this host, the resource goes on without a " +
			"log: the higher, the earlier. 0 takes the limit away.",
		example:  "marsadm set-emergency-limit r0 20",
		complete: offer("0", "5", "10", "20", "30", "50"),
		res:      oneRes, min: 1, max: 1, each: setEmergencyLimit,
	}, {
		name: "get-emergency-limit", args: "RES",
		help:    "print it (nothing if unset)",
		example: "marsadm get-emergency-limit r0",
		res:     oneRes, readOnly: true, each: getEmergencyLimit,
	}, {
		name: "set-sync-mode", args: "RES {async|sync|near} [MEMBERS [MILLISECONDS]]",
		help: "what a FLUSH of the primary waits for beyond its own log",
		about: "With async, a FLUSH waits for no other member. With sync, it waits until MEMBERS (1) others have received the log, so " +
			"a failover loses no confirmed write. With near, it waits at most MILLISECONDS (100). " +
			"After a timeout the resource is degraded: it works as with async until the members have caught up.",
		example: "marsadm set-sync-mode r0 near 1 50",
		res:     oneRes, guests: true, min: 1, max: 3, each: setSyncMode,
	}, {
		name: "get-sync-mode", args: "RES",
		help:    "print it",
		example: "marsadm get-sync-mode r0",
		res:     oneRes, readOnly: true, each: getSyncMode,
	}, {
		name: "set-block-size", args: "RES[.NAME] {512|1024|2048|4096}",
		help: "logical block size of the block devices of a resource or volume, on every member",
		about: "create-resource takes that of the disk, 512 for a file. A partition table, and most file systems, can only be used " +
			"with the block size that they were made for. A device that exists keeps its own: the new one counts when the resource " +
			"becomes primary again. --nbd-block-size of marsd overrides it.",
		example: "marsadm set-block-size r0 4096",
		res:     oneRes, ofVolume: true, min: 1, max: 1, each: setBlockSize,
	}, {
		name: "get-block-size", args: "RES[.NAME]",
		help:    "print the block size of a resource or volume",
		about:   "Nothing if it was never stored: marsd chooses when it makes the next block device.",
		example: "marsadm get-block-size r0",
		res:     oneRes, ofVolume: true, readOnly: true, each: getBlockSize,
	}, {
		name: "set-check-limits", args: "RES {NAME=WARN:CRIT...|default}",
		help: "from where on why and check report the resource",
		about: "NAME is lag (seconds behind the primary), rest (bytes of log not replayed) or silent (seconds without contact with a " +
			"member). Options of check come first.",
		example: "marsadm set-check-limits r0 lag=60:600 silent=30:120",
		res:     oneRes, min: 1, max: 3, each: setCheckLimits,
	}, {
		name: "get-check-limits", args: "RES",
		help:    "print them",
		example: "marsadm get-check-limits r0",
		res:     oneRes, readOnly: true, each: getCheckLimits,
	}, {
		name: "set-replay-delay", args: "RES SECONDS",
		help: "let this replica stay so far behind, as a way back; 0 = catch up",
		about: "The log is fetched at once, and replayed when it is SECONDS old: what was deleted by mistake is still here. " +
			"pause-replay keeps it, 0 catches up.",
		example: "marsadm set-replay-delay r0 3600",
		res:     oneRes, min: 1, max: 1, each: setReplayDelay,
	}, {
		name: "get-replay-delay", args: "RES",
		help:    "print it",
		example: "marsadm get-replay-delay r0",
		res:     oneRes, readOnly: true, each: getReplayDelay,
	}, {
		name: "set-global-sync-limit-value", args: "N", aliases: []string{"set-sync-limit-value"},
		help:    "how many syncs may run at once here, 0 = any number",
		example: "marsadm set-global-sync-limit-value 2",
		min:     1, max: 1, run: setSyncLimit,
	}, {
		name: "get-global-sync-limit-value", aliases: []string{"get-sync-limit-value"},
		help:     "print it",
		example:  "marsadm get-global-sync-limit-value",
		readOnly: true, run: getSyncLimit,
	}, {
		name: "set-link", args: "VALUE PATH",
		help:    "set a link below a userspace directory",
		about:   "PATH is absolute or relative to the root. Outside of userspace only with --force: marsd acts upon links.",
		example: "marsadm set-link yes userspace/backup-done",
		min:     2, max: -1, run: setLink,
	}, {
		name: "get-link", args: "PATH",
		help:    "print the value of a link",
		example: "marsadm get-link uuid",
		min:     1, max: 1, readOnly: true, run: getLink,
	}, {
		name: "delete-file", args: "PATH",
		help:    "delete a link or a logfile: put a tombstone there",
		about:   "What is not there is no error. Outside of userspace only with --force: marsd does not check whether it is needed.",
		example: "marsadm delete-file userspace/backup-done",
		min:     1, max: 1, run: deleteFile,
	}}
}

func setEmergencyLimit(_ context.Context, j *job) error {
	n, err := input.Count(strings.TrimSuffix(j.args[0], "%"))
	if err != nil || n > 100 {
		return refusal.Usage("%q is not a percentage from 0 to 100", j.args[0])
	}
	return j.Apply([]change.Op{change.Set(schema.EmergencyLimit.Of(j.Res, j.Host).To(int64(n)))})
}

func getEmergencyLimit(_ context.Context, j *job) error {
	return j.printLink(schema.EmergencyLimit.Of(j.Res, j.Host).Path)
}

func setCheckLimits(_ context.Context, j *job) error {
	path, text := schema.CheckLimits.Of(j.Res).Path, strings.Join(j.args, ",")
	if input.Key(text) == "default" {
		return j.Apply([]change.Op{change.Delete(path)})
	}
	text, err := storedLimits(text)
	if err != nil {
		return err
	}
	return j.Apply([]change.Op{change.Set(path, text)})
}

func getCheckLimits(_ context.Context, j *job) error {
	return j.printLinkOr(schema.CheckLimits.Of(j.Res).Path, "default")
}

func setSyncLimit(_ context.Context, s *session, args []string) error {
	n, err := input.Count(args[0])
	if err != nil {
		return refusal.Usage("%q is not a number, 0 or more", args[0])
	}
	return s.Apply([]change.Op{change.Set(schema.SyncLimit.Of(s.Host).To(int64(n)))})
}

func getSyncLimit(_ context.Context, s *session, _ []string) error {
	v, ok := s.inForce(schema.SyncLimit.Of(s.Host).Path)
	if !ok {
		return refusal.New("marsadm set-global-sync-limit-value N", "it is not set on %s", s.Host)
	}
	s.print("%s\n", v)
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

func setLink(_ context.Context, s *session, args []string) error {
	if len(args)%2 != 0 {
		return refusal.Usage("set-link wants pairs of VALUE PATH")
	}
	var batch []change.Op
	for i := 0; i < len(args); i += 2 {
		if err := symlinktree.ValidNewValue(args[i]); err != nil {
			return refusal.Usage("%v", err)
		}
		rel, err := s.relative(args[i+1])
		if err != nil {
			return err
		}
		if err := checkUserspace(rel, s.Force); err != nil {
			return err
		}
		batch = append(batch, change.Set(rel, args[i]))
	}
	return s.Apply(batch)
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
