package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/cmd/marsadm/macro"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// originalVerbs are commands that the original has for users of DRBD and of its own old versions.
func originalVerbs() []verb {
	out := []verb{{
		name: "show", args: "[RES]",
		help:    "print the links of a resource as PATH=VALUE lines",
		about:   "Paths are relative to the root.",
		example: "marsadm show all | grep is-primary",
		res:     optRes, readOnly: true, anyResource: true, each: showVerb,
	}, {
		name: "show-errors", args: "RES",
		help:    "print the error messages of a resource; exit 1 if there are any",
		example: "marsadm show-errors r0",
		res:     oneRes, readOnly: true, anyResource: true, each: showErrors,
	}, {
		name: "cat", args: "PATH...",
		help:     "print files or links of the tree with readable times and errors",
		about:    "Timestamps are shown as local times, and error numbers as names.",
		example:  "marsadm cat /mars/resource-r0/actual-hosta/msg-err-replay-stop",
		bare:     staysText,
		complete: files,
		min:      1, max: -1, noTree: true, run: catVerb,
	}, {
		name: "show-state", args: "RES", aliases: []string{"mars-state"},
		help:    "print the state of a resource in words",
		about:   "Prints is_primary, becoming_primary, or secondary followed by inconsistent, outdated or uptodate.",
		example: "marsadm show-state r0",
		hidden:  true, res: oneRes, readOnly: true, anyResource: true, each: showState,
	}}
	for _, r := range retired {
		out = append(out, r.verb())
	}
	return out
}

// retiredCommand is a command of the original that has nothing to do here.
type retiredCommand struct {
	name string
	done bool   // the original ignores it with success
	why  string // message of the command
	hint string
}

// retired are the commands without function. The first group is ignored with success, as in the original, so that scripts made for DRBD
// work; the others are refused.
var retired = []retiredCommand{
	{"syncer", true, "", ""}, {"check-resize", true, "", ""}, {"get-gi", true, "", ""}, {"show-gi", true, "", ""},
	{"outdate", true, "", ""}, {"adjust", true, "", ""}, {"hidden-commands", true, "", ""},
	{"create-md", true, "there are no metadata on the disk", ""}, {"dump-md", true, "there are no metadata on the disk", ""},
	{"dump", true, "there is nothing to dump", ""}, {"new-current-uuid", true, "a resource has no uuid", ""},
	{"invalidate-remote", false, "a host can only discard its own replica", "marsadm invalidate RES on the other host"},
	{"cstate", false, "it is a word of DRBD", "marsadm view-replstate RES"},
	{"dstate", false, "it is a word of DRBD", "marsadm view-diskstate RES"},
	{"split-cluster", false, "it is not needed: a node gets the progress of its own resources only, " +
		"so a big cluster costs no more than small ones",
		"to take a node out: marsadm leave-resource, marsadm leave-cluster, and join another cluster with an empty root"},
}

func (r retiredCommand) verb() verb {
	run := func(_ context.Context, s *session, _ []string) error {
		if !r.done {
			return refusal.New(r.hint, "%s", r.why)
		}
		text := "ignoring command " + r.name
		if r.why != "" {
			text = r.name + " makes no sense here: " + r.why
		}
		s.print("%s\n", text)
		return nil
	}
	help := "ignored"
	if !r.done {
		help = "refused: " + r.why
	}
	return verb{name: r.name, args: "[RES]", help: help, hidden: true, noTree: true, max: 2, run: run}
}

// showVerb prints the links that scripts of the original search for. Paths are relative to the root.
func showVerb(_ context.Context, j *job) error {
	line := func(path string) {
		if v, ok := j.Tree.Get(path); ok {
			j.print("%s=%s\n", path, v)
		}
	}
	for _, p := range []string{schema.Address.Of(j.Host).Path, schema.Device.Of(j.Res, j.Host).Path,
		schema.Primary.Of(j.Res).Path, schema.Size.Of(j.Res).Path,
		schema.DiskSize.Of(j.Res, j.Host).Path, schema.SyncStatus.Of(j.Res, j.Host).Path, schema.Replay.Of(j.Res, j.Host).Path} {
		line(p)
	}
	for _, dir := range []string{schema.StatusDir.Of(j.Res, j.Host).Path, schema.TodoDir.Of(j.Res, j.Host).Path} {
		for _, e := range j.Tree.List(dir) {
			line(e.Path)
		}
	}
	return nil
}

// showErrors prints the error messages of marsd about a resource, and the status file that debug builds of the kernel module leave.
func showErrors(_ context.Context, j *job) error {
	status := readMatching(filepath.Join(j.Tree.Root(), j.Res.Dir(), "logstatus-"+j.Host+".status"))
	j.print("%s", status)
	n := strings.Count(status, "\n")
	for at, e := range schema.Message.Row.In(j.Tree.List(schema.StatusDir.Of(j.Res, j.Host).Path)) {
		if strings.HasPrefix(at.Key, "err-") && e.Value != symlinktree.MessageOK {
			j.print("%s: %s\n", at.Key, pretty(e.Value))
			n++
		}
	}
	if n > 0 {
		return refusal.New(fmt.Sprintf("marsadm view %s", j.Res), "%d error messages", n)
	}
	return nil
}

// showState describes the replica of this host in the words of the original.
func showState(_ context.Context, j *job) error {
	c := j.context(string(j.Res))
	value := func(m string) string { v, _ := c.Eval(m); return v }
	primary := schema.Primary.Of(j.Res).Get(j.Tree)
	pos, size := value("sync-pos"), value("sync-size")
	switch {
	case schema.IsPrimary.Of(j.Res, j.Host).Get(j.Tree):
		j.print("is_primary\n")
	case !status.IsMember(j.Tree, string(j.Res), j.Host):
		j.print("secondary\n")
	case primary == j.Host:
		j.print("becoming_primary\n")
	case rules.NeedsSync(j.Tree, j.Res, j.Host):
		j.print("secondary inconsistent (%s bytes of %s)\n", rules.OrMissing(pos), rules.OrMissing(size))
	case macro.Number(value("work-rest")) > 0:
		j.print("secondary outdated (%s instead of %s)\n", value("work-pos"), value("work-size"))
	default:
		j.print("secondary uptodate\n")
	}
	return nil
}

var (
	stampText = input.Pattern(`\b[0-9]{9,}\.[0-9]{9}\b`)
	errorText = input.Pattern(`\b(error|status)( = | =|= |=| )-([0-9]+)\b`)
)

// pretty replaces stamps by local times and error numbers by their names.
func pretty(text string) string {
	text = stampText().ReplaceAllStringFunc(text, func(w string) string {
		sec, frac, _ := strings.Cut(w, ".")
		return time.Unix(macro.Number(sec), 0).Format("2006-01-02 15:04:05") + "." + frac
	})
	return errorText().ReplaceAllStringFunc(text, func(w string) string {
		i := strings.LastIndexByte(w, '-')
		return w[:i] + "-" + strings.ReplaceAll(status.ErrnoText(w[i:]), "_", " ")
	})
}

// catVerb prints files, or the values of links.
func catVerb(_ context.Context, s *session, args []string) error {
	var errs refusal.List
	root, _ := control.RootDir(s.Env, s.Root)
	for _, path := range args {
		if !filepath.IsAbs(path) {
			if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
				path = filepath.Join(root, path)
			}
		}
		text, err := os.Readlink(path)
		if err == nil {
			text += "\n"
		} else {
			var data []byte
			if data, err = os.ReadFile(path); err != nil {
				errs = append(errs, refusal.Named(refusal.New("", "%v", err), "cat", "", ""))
				continue
			}
			text = string(data)
		}
		s.out.write(pretty(text))
	}
	if len(errs) == 0 {
		return nil
	}
	return errs
}
