package store

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// bucket is a Store on an S3 server. A lock protects a version of an object, and not its name. So it reads versions, and
// ignores delete markers.
type bucket struct {
	target       string
	name, prefix string
	client       *minio.Core
	transport    *http.Transport
	date         atomic.Int64 // of the last answer, in seconds since 1970
}

func openBucket(target string, c Credentials) (Store, error) {
	b := &bucket{target: target}
	b.name, b.prefix, _ = strings.Cut(strings.TrimPrefix(target, s3Scheme)+"/", "/")
	endpoint := cmp.Or(c.Endpoint, "s3.amazonaws.com")
	if !strings.Contains(endpoint, "://") {
		endpoint = "https://" + endpoint
	}
	invalid := errors.New("AWS_ENDPOINT_URL is not like https://HOST or http://HOST:PORT")
	u, err := url.Parse(endpoint)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || strings.Trim(u.Path, "/") != "" {
		return nil, invalid
	}
	if b.transport, err = minio.DefaultTransport(u.Scheme == "https"); err != nil {
		return nil, err
	}
	b.transport.ResponseHeaderTimeout = patience
	b.client, err = minio.NewCore(u.Host, &minio.Options{Creds: credentials.NewStaticV4(c.ID, c.Secret, c.Token),
		Secure: u.Scheme == "https", Region: c.Region, Transport: b, MaxRetries: 3})
	if err != nil {
		return nil, invalid
	}
	return b, nil
}

// RoundTrip notes the clock of the server.
func (b *bucket) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := b.transport.RoundTrip(r)
	if err == nil {
		if date, err := http.ParseTime(answer.Header.Get("Date")); err == nil {
			b.date.Store(date.Unix())
		}
	}
	return answer, err
}

// call runs requests that transfer so many bytes, with a time limit.
func (b *bucket) call(ctx context.Context, bytes int, requests func(context.Context) error) error {
	limited, cancel := context.WithTimeout(ctx, timeLimit(bytes))
	defer cancel()
	if err := requests(limited); err != nil {
		return cmp.Or(context.Cause(ctx), fmt.Errorf("%s: %w", b.target, cause(err)))
	}
	return nil
}

// serverError is the code with which a server has refused a request.
type serverError string

var explanations = map[serverError]string{
	"NoSuchBucket": "create the bucket first", "InvalidAccessKeyId": "check AWS_ACCESS_KEY_ID",
	"SignatureDoesNotMatch": "check AWS_SECRET_ACCESS_KEY", "AccessDenied": "check the credentials and their rights",
	"InvalidRequest": "--lock needs a bucket with object lock", "RequestTimeTooSkewed": "set the clock",
	"AuthorizationHeaderMalformed": "check AWS_REGION",
}

func (e serverError) Error() string {
	return strings.TrimSuffix(fmt.Sprintf("the server answers %.60s; %s", string(e), explanations[e]), "; ")
}

func (e serverError) Is(other error) bool {
	return other == fs.ErrNotExist && (e == "NoSuchKey" || e == "NoSuchVersion")
}

// cause returns the kind of an error. Its own text can name the endpoint or the key, and is published to other nodes.
func cause(err error) error {
	if answer, ok := errors.AsType[minio.ErrorResponse](err); ok {
		return serverError(answer.Code)
	}
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return errors.New("the name of the server cannot be resolved")
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return errors.New("this machine does not trust the certificate of the server")
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno
	}
	if late, ok := errors.AsType[net.Error](err); ok && late.Timeout() {
		return errors.New("the server does not answer in time")
	}
	return errors.New("the request has failed; check the name of the bucket, and http:// or https:// in AWS_ENDPOINT_URL")
}

func (b *bucket) Create(ctx context.Context) error {
	if err := b.Check(ctx); !errors.Is(err, ErrNoArchive) {
		return err
	}
	return b.Put(ctx, markerName, []byte(markerText), time.Time{})
}

// Check accepts any object in place of the marker, which has no lock.
func (b *bucket) Check(ctx context.Context) error {
	found := false
	err := b.walk(ctx, "", true, func(minio.ObjectInfo) bool { found = true; return false })
	if err == nil && !found {
		return fmt.Errorf("%s %w", b.target, ErrNoArchive)
	}
	return err
}

func (b *bucket) Put(ctx context.Context, name string, data []byte, lockedUntil time.Time) error {
	o := minio.PutObjectOptions{DisableMultipart: true, SendContentMd5: true, DisableContentSha256: true}
	if !lockedUntil.IsZero() {
		o.Mode, o.RetainUntilDate = minio.Compliance, lockedUntil.UTC()
	}
	return b.call(ctx, len(data), func(ctx context.Context) error {
		_, err := b.client.Client.PutObject(ctx, b.name, b.prefix+name, bytes.NewReader(data), int64(len(data)), o)
		return err
	})
}

func (b *bucket) Read(ctx context.Context, o Object, p []byte, off int64) error {
	var options minio.GetObjectOptions
	if options.VersionID = o.versions[0]; len(p) == 0 {
		return nil
	}
	_ = options.SetRange(off, off+int64(len(p))-1) // the range is valid
	return b.call(ctx, len(p), func(ctx context.Context) error {
		body, _, _, err := b.client.GetObject(ctx, b.name, b.prefix+o.Name, options)
		if err != nil {
			return err
		}
		defer body.Close()
		_, err = io.ReadFull(body, p)
		return err
	})
}

// walk calls visit for the versions below a directory, the newest of each name first, until it returns false.
func (b *bucket) walk(ctx context.Context, dir string, recursive bool, visit func(minio.ObjectInfo) bool) (err error) {
	for _, versions := range []bool{true, false} {
		options := minio.ListObjectsOptions{Prefix: b.prefix + dir, Recursive: recursive, WithVersions: versions}
		err = b.call(ctx, listBytes, func(ctx context.Context) error {
			for o := range b.client.ListObjectsIter(ctx, b.name, options) {
				if o.Key = strings.TrimPrefix(o.Key, b.prefix); o.Err != nil || !o.IsDeleteMarker && !visit(o) {
					return o.Err
				}
			}
			return ctx.Err() // else the listing is incomplete
		})
		if !errors.Is(err, serverError("NotImplemented")) {
			break
		}
	}
	return err
}

func (b *bucket) Dirs(ctx context.Context) (names []string, err error) {
	err = b.walk(ctx, "", false, func(o minio.ObjectInfo) bool {
		if dir, _, ok := strings.Cut(o.Key, "/"); ok && (names == nil || names[len(names)-1] != dir) {
			names = append(names, dir)
		}
		return len(names) < MaxObjects
	})
	slices.Sort(names)
	return slices.Compact(names), err
}

func (b *bucket) List(ctx context.Context, dir string) (list []Object, now time.Time, err error) {
	count := 0
	err = b.walk(ctx, dir+"/", true, func(o minio.ObjectInfo) bool {
		one := Object{o.Key, o.Size, o.LastModified, []string{o.VersionID}}
		if last := len(list) - 1; last >= 0 && list[last].Name == o.Key {
			one.versions, list = append(one.versions, list[last].versions...), list[:last]
		} else if o.VersionID == "null" && o.IsLatest { // some servers refuse that name in a bucket without versions
			one.versions[0] = ""
		}
		if count++; !strings.HasSuffix(o.Key, "/") {
			list = append(list, one)
		}
		return count <= MaxObjects
	})
	if count > MaxObjects {
		err = errTooMany
	}
	return list, time.Unix(b.date.Load(), 0), err
}

func (b *bucket) Delete(ctx context.Context, o Object) error {
	for _, version := range slices.Backward(o.versions) {
		err := b.call(ctx, 0, func(ctx context.Context) error {
			return b.client.RemoveObject(ctx, b.name, b.prefix+o.Name, minio.RemoveObjectOptions{VersionID: version})
		})
		if err != nil && b.lockedUntil(ctx, o.Name, version).Unix() >= b.date.Load() {
			return ErrLocked
		} else if err != nil {
			return err
		}
	}
	return nil
}

// lockedUntil returns the end of the lock of a version; zero if it has none, or the server does not tell.
func (b *bucket) lockedUntil(ctx context.Context, name, version string) time.Time {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if _, until, err := b.client.GetObjectRetention(ctx, b.name, b.prefix+name, version); err == nil && until != nil {
		return *until
	}
	return time.Time{}
}

func (b *bucket) Lock(ctx context.Context, o Object, until time.Time) error {
	err := b.call(ctx, 0, func(ctx context.Context) error {
		return b.client.PutObjectRetention(ctx, b.name, b.prefix+o.Name,
			minio.PutObjectRetentionOptions{Mode: new(minio.Compliance), RetainUntilDate: new(until.UTC()), VersionID: o.versions[0]})
	})
	if err != nil && b.lockedUntil(ctx, o.Name, o.versions[0]).Unix() >= until.Unix() {
		return nil // a lock cannot be shortened
	}
	return err
}

func (b *bucket) Close() { b.transport.CloseIdleConnections() }
