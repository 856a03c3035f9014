package main

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// bucket is as much of an S3 server as marsadm and restic need. Its objects are files. It counts and delays requests.
type bucket struct {
	dir      string
	delay    atomic.Int64 // a time.Duration
	requests atomic.Int64
	huge     atomic.Pointer[hugeImage] // has further objects, which are no files
}

const bucketName = "backups"

func (b *bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.requests.Add(1)
	time.Sleep(time.Duration(b.delay.Load()))
	q, key := r.URL.Query(), filepath.Clean("/" + strings.TrimPrefix(r.URL.Path, "/"+bucketName))[1:]
	w.Header().Set("ETag", `"0"`)
	var err error
	switch file := filepath.Join(b.dir, key); {
	case q.Has("location"):
		fmt.Fprint(w, "<LocationConstraint/>")
	case key == "":
		b.list(w, q)
	case r.Method == http.MethodPut:
		err = saveUpload(file, r)
	case r.Method == http.MethodDelete:
		if err = os.Remove(file); err == nil {
			w.WriteHeader(http.StatusNoContent)
		}
	case b.huge.Load().serve(w, r, key):
	default:
		http.ServeFile(w, r, file)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

// saveUpload writes the body of an upload to a file.
func saveUpload(file string, r *http.Request) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	body := io.Reader(r.Body)
	if strings.HasPrefix(r.Header.Get("X-Amz-Content-Sha256"), "STREAMING") {
		body = httputil.NewChunkedReader(bufio.NewReader(body))
	}
	_, err = io.CopyBuffer(struct{ io.Writer }{f}, body, make([]byte, 1<<20))
	closeErr := f.Close()
	return cmp.Or(err, closeErr)
}

// list writes one page of a listing.
func (b *bucket) list(w io.Writer, q url.Values) {
	prefix := q.Get("prefix")
	after := max(q.Get("key-marker"), q.Get("start-after"), q.Get("continuation-token"))
	sizes := make(map[string]int64)
	add := func(key string, size int64) {
		rest, ok := strings.CutPrefix(key, prefix)
		if dir, _, deeper := strings.Cut(rest, "/"); deeper && q.Get("delimiter") != "" {
			key = prefix + dir + "/"
		}
		if ok && key > after {
			sizes[key] = size
		}
	}
	_ = filepath.Walk(b.dir, func(file string, info fs.FileInfo, err error) error { // a file can be deleted meanwhile
		if err == nil && !info.IsDir() {
			add(file[len(b.dir)+1:], info.Size())
		}
		return nil
	})
	b.huge.Load().list(prefix, after, add)
	root := "ListBucketResult"
	next := "NextContinuationToken"
	entry := "Contents"
	more := ""
	if q.Has("versions") {
		root = "ListVersionsResult"
		next = "NextKeyMarker"
		entry = "Version"
		more = "<VersionId>null</VersionId><IsLatest>true</IsLatest>"
	}
	fmt.Fprintf(w, "<%s>", root)
	keys := slices.Sorted(maps.Keys(sizes))
	asked, _ := strconv.Atoi(q.Get("max-keys"))
	if page := min(cmp.Or(asked, 1000), 1000); len(keys) > page {
		keys = keys[:page]
		fmt.Fprintf(w, "<IsTruncated>true</IsTruncated><%s>%s</%[1]s>", next, keys[page-1])
	}
	for _, key := range keys {
		if strings.HasSuffix(key, "/") {
			fmt.Fprintf(w, "<CommonPrefixes><Prefix>%s</Prefix></CommonPrefixes>", key)
		} else {
			fmt.Fprintf(w, "<%s><Key>%s</Key><Size>%d</Size><LastModified>%s</LastModified>%s</%[1]s>",
				entry, key, sizes[key], time.Now().UTC().Format(time.RFC3339), more)
		}
	}
	fmt.Fprintf(w, "</%s>", root)
}
