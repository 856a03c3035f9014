package store

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"mars/internal/format/input"
)

// coldClasses are the storage classes whose objects cannot be read at once.
var coldClasses = []string{"GLACIER", "DEEP_ARCHIVE"}

// pageSize is the number of entries in a full page of a listing.
const pageSize = 1000

func (b *bucket) Dirs(ctx context.Context) ([]string, error) { return topDirs(ctx, b) }

func (b *bucket) List(ctx context.Context, dir string) ([]Object, time.Time, error) {
	return b.Select(ctx, Query{Prefix: dir + "/"})
}

// Select lists versions, or else names. Servers refuse versions in many ways, so each lasting error counts as a refusal.
func (b *bucket) Select(ctx context.Context, q Query) ([]Object, time.Time, error) {
	versions := !b.namesOnly.Load()
	list, err := b.collect(ctx, q, versions)
	if err != nil && versions && !IsTemporary(err) && !errors.Is(err, errTooMany) {
		list, err = b.collect(ctx, q, false)
		b.namesOnly.Store(err == nil)
	}
	return q.cut(list), time.Unix(b.date.Load(), 0), err
}

// collect returns at least the objects of a query, unsorted.
func (b *bucket) collect(ctx context.Context, q Query, versions bool) (list []Object, err error) {
	options := minio.ListObjectsOptions{Prefix: b.prefix + q.Prefix, Recursive: !q.Shallow, WithVersions: versions, FetchOwner: new(false)}
	if q.After != "" {
		options.StartAfter = b.prefix + q.After
	}
	limit := MaxObjects
	count := 0
	if q.Limit > 0 && !q.Shallow { // a page has its directories after its objects
		limit = q.Limit
		options.MaxKeys = min(q.Limit+pageSize/10, pageSize) // with room for versions and delete markers
	}
	pages := func(ctx context.Context) error {
		for o := range b.client.ListObjectsIter(ctx, b.name, options) {
			if o.Err != nil {
				return o.Err
			}
			o.IsLatest = o.IsLatest || !versions || strings.HasSuffix(o.Key, "/")
			o.Key = strings.TrimPrefix(o.Key, b.prefix)
			unwantedDir := strings.HasSuffix(o.Key, "/") && (!q.Shallow || o.Key == q.Prefix)
			if o.IsDeleteMarker || o.Key <= q.After || unwantedDir {
				continue
			}
			list = appendVersion(list, o, !q.eachVersion)
			count++
			if len(list) > limit || count > MaxObjects {
				return nil
			}
		}
		return ctx.Err() // else the listing is incomplete
	}
	for had := 0; ; had = len(list) {
		err = b.call(ctx, listBytes, pages)
		canContinue := len(list) >= had+2 && !q.Shallow && !q.eachVersion
		if !IsTemporary(err) || !canContinue {
			break
		}
		// A long listing continues while it makes progress. Its last object can lack versions.
		list = list[:len(list)-1]
		q.After = list[len(list)-1].Name
		options.StartAfter = b.prefix + q.After
	}
	if count > MaxObjects {
		return nil, errTooMany
	}
	return list, err
}

// appendVersion adds a version, which follows the newer ones of its name. With merge they become one object.
func appendVersion(list []Object, v minio.ObjectInfo, merge bool) []Object {
	o := Object{Name: v.Key, Size: v.Size, Stored: v.LastModified, Cold: slices.Contains(coldClasses, v.StorageClass),
		Deleted: !v.IsLatest, sole: v.IsLatest, versions: []string{v.VersionID}}
	if last := len(list) - 1; merge && last >= 0 && list[last].Name == o.Name {
		o.versions = append(o.versions, list[last].versions...)
		o.Deleted = o.Deleted && list[last].Deleted
		o.sole = false
		list = list[:last]
	} else if v.VersionID == "null" && v.IsLatest { // some servers refuse that name in a bucket without versions
		o.versions[0] = ""
	}
	return append(list, o)
}

var tenantElement = input.Pattern(`<Tenant>[^<]*</Tenant>`)

// withoutTenant removes the element that Ceph adds to a listing of versions, because minio-go refuses it.
func withoutTenant(answer *http.Response) (*http.Response, error) {
	defer answer.Body.Close()
	page, err := io.ReadAll(io.LimitReader(answer.Body, listBytes))
	if err != nil {
		return nil, err
	}
	answer.Body = io.NopCloser(bytes.NewReader(tenantElement().ReplaceAll(page, nil)))
	return answer, nil
}
