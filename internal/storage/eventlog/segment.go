package eventlog

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// segmentPrefix begins the names of the files of format 1.
const segmentPrefix = "v1"

// maxSegmentRead bounds the memory for a file that something else has enlarged.
const maxSegmentRead = 4 * MaxEntry

// stream is the sequence of the entries of one class by one node.
type stream struct {
	origin string
	class  Class
}

// segment is one file of a stream.
type segment struct {
	stream
	first int64 // Seq of its first entry
	size  int64
}

func (s segment) name() string {
	return fmt.Sprintf("%s.%s.%019d.%s", segmentPrefix, s.class, s.first, s.origin)
}

func parseSegmentName(name string) (s segment, ok bool) {
	parts := strings.SplitN(name, ".", 4)
	if len(parts) != 4 || parts[0] != segmentPrefix {
		return s, false
	}
	first, err := strconv.ParseInt(parts[2], 10, 64)
	s = segment{stream: stream{origin: parts[3], class: Class(parts[1])}, first: first}
	return s, err == nil && Limits[s.class] > 0 && s.name() == name
}

// segments lists the files of the wanted classes, oldest first.
func (d Dir) segments(wanted func(Class) bool) ([]segment, error) {
	files, err := d.list(d.path)
	if err != nil {
		return nil, err
	}
	var all []segment
	for _, f := range files {
		s, ok := parseSegmentName(f.Name())
		if !ok || !wanted(s.class) {
			continue
		}
		info, err := d.fs.Lstat(d.pathOf(s))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		s.size = info.Size()
		all = append(all, s)
	}
	slices.SortStableFunc(all, func(a, b segment) int { return cmp.Compare(a.first, b.first) })
	return all, nil
}

func (d Dir) pathOf(s segment) string { return filepath.Join(d.path, s.name()) }

// readSegment returns the entries between offset and the known size, and the offset after the last complete line. A
// segment that has expired meanwhile is empty.
func (d Dir) readSegment(s segment, offset int64) (entries []Entry, next int64, err error) {
	file, err := d.fs.OpenFile(d.pathOf(s), os.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, offset, nil
	}
	if err != nil {
		return nil, offset, err
	}
	defer file.Close()
	content := make([]byte, min(s.size-offset, maxSegmentRead))
	n, err := file.ReadAt(content, offset)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, offset, err
	}
	entries, length := parseEntries(content[:n])
	return entries, offset + int64(length), nil
}
