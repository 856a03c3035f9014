package cli

import (
	"context"
	"io"
	"os"
	"path/filepath"

	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/internal/format/lineage"
	"mars/internal/sys/build"
	"mars/internal/sys/vfs"
	"mars/logfile"
)

func toolVerbs() []verb {
	return []verb{{
		name: "log-dump", args: "FILE [--json]",
		help: "print the records of a logfile",
		about: "Prints offset, seq, stamp, position, length, code, digest, compression and verdict of each record, " +
			"and the lineage of the log.",
		example:  "marsadm log-dump /mars/resource-r0/log-000000001-hosta --json",
		bare:     "With --json each record is one line.",
		complete: files,
		min:      1, max: 1, noTree: true, run: logDump,
	}, {
		name: "log-verify", args: "FILE",
		help:     "check a logfile: exit 0 intact, 1 damaged",
		about:    "Names the offset and the reason of the first damage.",
		example:  "marsadm log-verify /mars/resource-r0/log-000000001-hosta",
		complete: files,
		min:      1, max: 1, noTree: true, run: logVerify,
	}, {
		name:    "version",
		help:    "print the version of this program",
		example: "marsadm version",
		max:     -1, noTree: true, run: version,
	}, {
		name: "help", args: "[COMMAND]",
		help:     "list the commands, or explain one",
		example:  "marsadm help primary",
		bare:     staysText,
		complete: offerFrom(commandNames),
		max:      1, noTree: true, run: help,
	}, {
		name: "completion", args: "bash|zsh|fish",
		help:     "print a script that completes the words of command lines",
		about:    "The completion offers resources, hosts, views and values from the current tree.",
		example:  "source <(marsadm completion bash)",
		bare:     staysText,
		complete: offer("bash", "zsh", "fish"),
		min:      1, max: 1, noTree: true, run: completionVerb,
	}}
}

// openLog opens a logfile by its path. The file may have another name.
func openLog(path string) (f vfs.File, size int64, name logfile.Name, err error) {
	abs, err := filepath.Abs(path)
	if err != nil {
		return nil, 0, name, err
	}
	if d, ok := lineage.ParseDiscarded(filepath.Base(abs)); ok {
		name = d.Log
	} else if name, err = logfile.ParseName(filepath.Base(abs)); err != nil {
		name = logfile.Name{Seq: 1, Host: "unknown"}
	}
	if st, err := os.Stat(abs); err != nil {
		return nil, 0, name, refusal.Usage("%v", err)
	} else if !st.Mode().IsRegular() {
		return nil, 0, name, refusal.Usage("%s is not a regular file", path)
	}
	if f, err = vfs.OS.OpenFile(abs, os.O_RDONLY, 0); err != nil {
		return nil, 0, name, err
	}
	if size, err = f.Size(); err != nil {
		f.Close()
		return nil, 0, name, err
	}
	return f, size, name, nil
}

func logDump(_ context.Context, s *session, args []string) error {
	f, size, name, err := openLog(args[0])
	if err != nil {
		return err
	}
	defer f.Close()
	return logfile.Dump(s.out, f, size, name, s.opt.json)
}

// logReport is the result of `log-verify --json`.
type logReport struct {
	Sound      bool  `json:"sound"`
	Records    int64 `json:"records"`
	SoundBytes int64 `json:"sound_bytes"`
	Size       int64 `json:"size_bytes"`
	Reserved   int64 `json:"reserved_bytes"`
}

// countingReader reports how many bytes of a file were read, and ends with its context.
type countingReader struct {
	io.ReaderAt
	ctx        context.Context
	read, size int64
	report     func(done, total int64)
}

func (r *countingReader) ReadAt(p []byte, off int64) (int, error) {
	if err := context.Cause(r.ctx); err != nil {
		return 0, err
	}
	n, err := r.ReaderAt.ReadAt(p, off)
	r.read += int64(n)
	r.report(r.read, r.size)
	return n, err
}

func logVerify(ctx context.Context, s *session, args []string) error {
	f, size, name, err := openLog(args[0])
	if err != nil {
		return err
	}
	defer f.Close()
	report, end := s.Progress("the log is checked")
	res, err := logfile.Verify(&countingReader{ReaderAt: f, ctx: ctx, size: size, report: report}, size, name, logfile.Compat)
	end()
	if err != nil {
		return err
	}
	s.record(func(d *resultDocument) {
		d.Log = &logReport{res.Err == nil, int64(res.Records), res.End, size, res.Reserved}
	})
	if res.Err != nil {
		s.print("%s: damaged: %d good records up to offset %d of %d bytes\n", args[0], res.Records, res.End, size)
		return refusal.New("", "%v", res.Err)
	}
	s.print("%s: sound: %d records, %d bytes\n", args[0], res.Records, res.End)
	if res.Reserved > 0 {
		s.print("%s: %d bytes of reserved space follow\n", args[0], res.Reserved)
	}
	return nil
}

// versionReport is the result of `version --json`.
type versionReport struct {
	Marsadm string `json:"marsadm"`
	Build   string `json:"build"`
}

func version(_ context.Context, s *session, _ []string) error {
	s.record(func(d *resultDocument) { d.Version = &versionReport{rules.TreeVersion, build.Version()} })
	s.print("marsadm Version: %s %s\n", rules.TreeVersion, build.Version())
	return nil
}
