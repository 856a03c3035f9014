package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
)

const (
	// sector aligns the frames, so that those after a damaged one can be found.
	sector = 512
	// Each file has at least minReserve bytes, and reserveFactor times the size of the base.
	minReserve, reserveFactor = 128 << 10, 4
)

// store keeps the frames of a voter in two files. Each begins with a base, which has the whole state. Further frames follow
// until the file is full, and then the other file gets a base. After an error the store must be opened again.
type store struct {
	files  [2]vfs.File
	sizes  [2]int64
	active int
	end    int64  // of the frames in the active file
	serial uint64 // of the last frame
}

func storePath(cfg Config, key string) string {
	return filepath.Join(cfg.Tree.Root(), schema.VoterFile.Of(cfg.Node, key).Path)
}

func storeFile(cfg Config, i int) string { return storePath(cfg, fmt.Sprintf("%d-%d", cfg.Group, i)) }

// removeStores removes the stores of the groups up to last, and returns the highest group that keeps one.
func removeStores(cfg Config, last int64) (kept int64, err error) {
	dir, prefix := filepath.Split(storePath(cfg, ""))
	list, err := cfg.FS.ReadDir(filepath.Clean(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	for _, e := range list {
		key, ours := strings.CutPrefix(e.Name(), prefix)
		number, _, _ := strings.Cut(key, "-")
		switch group, invalid := strconv.ParseInt(number, 10, 64); {
		case !ours || invalid != nil:
		case group > last:
			kept = max(kept, group)
		default:
			err = errors.Join(err, vfs.RemoveDurably(cfg.FS, dir+e.Name()))
		}
	}
	return kept, err
}

// open returns the last base and the frames after it; none if the store is new or damaged.
func (s *store) open(cfg Config) (frames []frame, err error) {
	dir := filepath.Dir(storeFile(cfg, 0))
	if err := cfg.FS.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	var used []byte
	for i := range s.files {
		name := storeFile(cfg, i)
		file, err := cfg.FS.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
		if err != nil {
			return nil, err
		}
		s.files[i] = file
		content, err := vfs.ReadFile(cfg.FS, name, 2*reserveFactor*maxBody)
		if err != nil {
			return nil, err
		}
		chain, end, highest, err := scan(content)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
		s.sizes[i] = int64(len(content))
		if highest > s.serial {
			frames = chain
			used = content[:min(end, s.sizes[i])]
			s.active = i
			s.end = end
			s.serial = highest
		}
	}
	// After a crash or a failed sync, the last frame can be in the page cache only.
	return frames, errors.Join(s.write(s.active, used, 0), cfg.FS.SyncDir(dir), cfg.FS.SyncDir(filepath.Dir(dir)))
}

// scan returns the frames from the beginning of a file up to the one with its highest serial; none if one is missing.
func scan(content []byte) (chain []frame, end int64, highest uint64, err error) {
	for at := int64(0); at < int64(len(content)); {
		f, size, err := readFrame(bytes.NewReader(content[at:]))
		if errors.Is(err, errVersion) {
			return nil, 0, 0, err
		}
		if err != nil || f.raft == nil {
			at += sector
			continue
		}
		continuesChain := at == end && f.serial() == highest+1
		if at == 0 || continuesChain {
			chain, end = append(chain, f), at+aligned(size)
		} else if f.serial() > highest {
			chain, end = nil, 0
		}
		at += aligned(size)
		highest = max(highest, f.serial())
	}
	return chain, end, highest, nil
}

func aligned(n int64) int64 { return (n + sector - 1) / sector * sector }

func (s *store) fits(b []byte) bool { return s.end+int64(len(b)) <= s.sizes[s.active] }

// append adds an encoded frame with the next serial durably.
func (s *store) append(b []byte) error {
	at := s.end
	s.end, s.serial = at+aligned(int64(len(b))), s.serial+1
	return s.write(s.active, b, at)
}

// rebase stores a base durably in the other file. It also reserves space, because logs can fill the file system.
func (s *store) rebase(b []byte) error {
	s.active, s.end = 1-s.active, 0
	if err := s.append(b); err != nil {
		return err
	}
	s.sizes[s.active] = max(s.sizes[s.active], s.end)
	want := (s.end*reserveFactor/minReserve + 1) * minReserve
	for i, size := range s.sizes {
		if size < want && s.write(i, make([]byte, want-size), size) == nil { // otherwise the next base tries again
			s.sizes[i] = want
		}
	}
	return nil
}

func (s *store) write(file int, b []byte, at int64) error {
	if _, err := s.files[file].WriteAt(b, at); err != nil {
		return err
	}
	return s.files[file].Datasync()
}

func (s *store) close() {
	for _, f := range s.files {
		if f != nil {
			_ = f.Close() // all is synced
		}
	}
}
