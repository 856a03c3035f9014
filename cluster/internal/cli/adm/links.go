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
	return []verb{
		{name: "set-emergency-limit", args: "RES PERCENT",
			help: "how much space must be left, or the resource enters emergency mode", res: oneRes, min: 1, max: 1,
			each: setEmergencyLimit},
		{name: "get-emergency-limit", args: "RES", help: "print it (nothing if unset)", res: oneRes, readOnly: true,
			each: getEmergencyLimit},
		{name: "emergency-limit", args: "RES PERCENT", hidden: true, res: oneRes, min: 1, max: 1, each: setEmergencyLimit},
		{name: "set-sync-mode", args: "RES {async|sync|near} [MEMBERS [MILLISECONDS]]",
			help: "what a FLUSH of the primary waits for beyond its own log", res: oneRes, guests: true, min: 1, max: 3,
			each: setSyncMode},
		{name: "get-sync-mode", args: "RES", help: "print it", res: oneRes, readOnly: true, each: getSyncMode},
		{name: "set-block-size", args: "RES[.NAME] {512|1024|2048|4096}",
			help: "logical block size of the block devices of a resource or volume, on every member", res: oneRes,
			ofVolume: true, min: 1, max: 1, each: setBlockSize},
		{name: "get-block-size", args: "RES[.NAME]", help: "print the block size of a resource or volume", res: oneRes,
			ofVolume: true, readOnly: true, each: getBlockSize},
		{name: "set-check-limits", args: "RES {NAME=WARN:CRIT...|default}",
			help: "from where on why and check report the resource", res: oneRes, min: 1, max: 3, each: setCheckLimits},
		{name: "get-check-limits", args: "RES", help: "print them", res: oneRes, readOnly: true, each: getCheckLimits},
		{name: "set-replay-delay", args: "RES SECONDS",
			help: "let this replica stay so far behind, as a way back; 0 = catch up", res: oneRes, min: 1, max: 1,
			each: setReplayDelay},
		{name: "get-replay-delay", args: "RES", help: "print it", res: oneRes, readOnly: true, each: getReplayDelay},
		{name: "set-global-sync-limit-value", args: "N", help: "how many syncs may run at once here, 0 = any number",
			min: 1, max: 1, run: setSyncLimit},
		{name: "get-global-sync-limit-value", help: "print it", readOnly: true, run: getSyncLimit},
		{name: "set-link", args: "VALUE PATH", help: "set a link below a userspace directory", min: 2, max: -1, run: setLink},
		{name: "get-link", args: "PATH", help: "print the value of a link", min: 1, max: 1, readOnly: true, run: getLink},
		{name: "delete-file", args: "PATH", help: "delete a link or a logfile: put a tombstone there", min: 1, max: 1, run: deleteFile},
	}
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
