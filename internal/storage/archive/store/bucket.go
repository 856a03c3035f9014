package store

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"mars/internal/sys/vfs"
)

// bucket is a Store on an S3 server. A lock protects a version of an object, and not its name. So it reads versions, also
// below delete markers, if the server and the rights allow that.
type bucket struct {
	target       string
	name, prefix string
	client       *minio.Core
	transport    *http.Transport
	upload       minio.PutObjectOptions
	date         atomic.Int64 // of the last answer, in seconds since 1970
	namesOnly    atomic.Bool  // versions cannot be listed
}

// maxBundle is the size of the largest file of certificates.
const maxBundle = 16 << 20

func openBucket(target string, c Credentials) (Store, error) {
	b := &bucket{target: target}
	b.name, b.prefix, _ = strings.Cut(strings.TrimPrefix(target, s3Scheme)+"/", "/")
	u, err := c.server()
	if err != nil {
		return nil, err
	}
	if b.upload, err = c.uploadOptions(); err != nil {
		return nil, err
	}
	if b.transport, err = minio.DefaultTransport(true); err != nil {
		return nil, err
	}
	b.transport.MaxIdleConnsPerHost = b.transport.MaxIdleConns
	b.transport.ResponseHeaderTimeout = timeout
	if c.CABundle != "" {
		b.transport.TLSClientConfig.RootCAs = x509.NewCertPool()
		pem, err := vfs.ReadFile(vfs.OS, c.CABundle, maxBundle)
		if err != nil {
			return nil, fmt.Errorf("AWS_CA_BUNDLE: %w", err)
		}
		if !b.transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(pem) {
			return nil, errors.New("AWS_CA_BUNDLE: the file has no certificate in PEM format")
		}
	}
	b.client, err = minio.NewCore(u.Host, &minio.Options{Creds: credentials.New(c.provider()),
		Secure: u.Scheme == "https", Region: c.Region, Transport: b, MaxRetries: 3})
	if err != nil {
		return nil, errEndpoint
	}
	return b, nil
}

// RoundTrip notes the clock of the server, and adapts its listings of versions.
func (b *bucket) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := b.transport.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if date, err := http.ParseTime(answer.Header.Get("Date")); err == nil {
		b.date.Store(date.Unix())
	}
	answer.Body = watched{answer.Body}
	if r.URL.Query().Has("versions") {
		return withoutTenant(answer)
	}
	return answer, nil
}

// watched is the body of an answer. A read fails if no byte arrives within the timeout.
type watched struct{ io.ReadCloser }

func (w watched) Read(p []byte) (int, error) {
	timer := time.AfterFunc(timeout, func() { w.Close() })
	n, err := w.ReadCloser.Read(p)
	if !timer.Stop() {
		err = os.ErrDeadlineExceeded
	}
	return n, err
}

// call runs requests that transfer so many bytes, with a time limit.
func (b *bucket) call(ctx context.Context, bytes int, requests func(context.Context) error) error {
	limited, cancel := context.WithTimeout(ctx, timeLimit(bytes))
	defer cancel()
	err := requests(limited)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errShort), minio.ToErrorResponse(err).Code == "InvalidRange":
		return errShort
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return fmt.Errorf("%s%s: %w", b.target, b.route(), cause(err))
}

// route names the proxy that the environment has for the server, because an error can be its own; "" without one.
func (b *bucket) route() string {
	proxy, _ := b.transport.Proxy(&http.Request{URL: b.client.EndpointURL()})
	if proxy == nil {
		return ""
	}
	return " through the proxy " + proxy.Host + " of the environment"
}

func (b *bucket) Create(ctx context.Context) error {
	if err := b.Check(ctx); !errors.Is(err, ErrNoArchive) {
		return err
	}
	return b.Put(ctx, markerName, []byte(markerText), time.Time{})
}

// Check accepts any object in place of the marker, which has no lock.
func (b *bucket) Check(ctx context.Context) error {
	list, _, err := b.Select(ctx, Query{Limit: 1})
	if err == nil && len(list) == 0 {
		return fmt.Errorf("%s %w", b.target, ErrNoArchive)
	}
	return err
}

// Bind identifies a bucket by its server, because a lifecycle rule can delete any object. It accepts an empty bucket on a
// known server, and an archive on a server with a new name.
func (b *bucket) Bind(ctx context.Context, known []string) (string, error) {
	id := fmt.Sprintf("%.8x", sha256.Sum256([]byte(b.client.EndpointURL().Host)))
	if slices.Contains(known, id) {
		return id, b.Create(ctx)
	}
	return id, b.Check(ctx)
}

func (b *bucket) Put(ctx context.Context, name string, data []byte, lockedUntil time.Time) error {
	o := b.upload
	if !lockedUntil.IsZero() {
		o.Mode, o.RetainUntilDate = minio.Compliance, lockedUntil.UTC()
	}
	err := b.call(ctx, len(data), func(ctx context.Context) error {
		_, err := b.client.Client.PutObject(ctx, b.name, b.prefix+name, bytes.NewReader(data), int64(len(data)), o)
		return err
	})
	if !lockedUntil.IsZero() && hasCode(err, "InvalidRequest", "AccessDenied") {
		return fmt.Errorf("%w; --lock needs a bucket with object lock, and the right s3:PutObjectRetention", err)
	}
	return err
}

// listed returns an object with its versions.
func (b *bucket) listed(ctx context.Context, o Object) (Object, error) {
	if o.versions != nil {
		return o, nil
	}
	list, _, err := b.Select(ctx, Query{Prefix: o.Name, Limit: 1})
	if err != nil {
		return o, err
	}
	if len(list) == 0 || list[0].Name != o.Name {
		return o, fs.ErrNotExist
	}
	return list[0], nil
}

func (b *bucket) Read(ctx context.Context, o Object, p []byte, off int64) (err error) {
	if o.sole || o.versions == nil {
		if err = b.download(ctx, o.Name, "", p, off); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if o, err = b.listed(ctx, o); err != nil {
		return err
	}
	if err = b.download(ctx, o.Name, o.versions[0], p, off); !hasCode(err, "AccessDenied") {
		return err
	}
	return b.download(ctx, o.Name, "", p, off) // without the right to read versions
}

// download continues a broken transfer for as long as each request brings data.
func (b *bucket) download(ctx context.Context, name, version string, p []byte, off int64) error {
	return b.call(ctx, len(p), func(ctx context.Context) error {
		for len(p) > 0 {
			options := minio.GetObjectOptions{VersionID: version}
			_ = options.SetRange(off, off+int64(len(p))-1) // the range is valid
			body, info, _, err := b.client.GetObject(ctx, b.name, b.prefix+name, options)
			if err != nil {
				return err
			}
			n, err := io.ReadFull(body, p)
			body.Close()
			if err != nil && int64(n) == info.Size {
				return errShort
			} else if n == 0 {
				return err
			}
			p, off = p[n:], off+int64(n)
		}
		return nil
	})
}

func (b *bucket) Delete(ctx context.Context, o Object) error {
	o, err := b.listed(ctx, o)
	if err != nil {
		return unlessMissing(err)
	}
	remove := func(version string) error {
		return unlessMissing(b.call(ctx, 0, func(ctx context.Context) error {
			return b.client.RemoveObject(ctx, b.name, b.prefix+o.Name, minio.RemoveObjectOptions{VersionID: version})
		}))
	}
	for _, version := range slices.Backward(o.versions) {
		switch err := remove(version); {
		case err == nil:
		case b.lockedUntil(ctx, o.Name, version).Unix() >= b.date.Load():
			return ErrLocked
		case version == "" || !hasCode(err, "AccessDenied"):
			return err
		case o.Deleted: // without the right to delete versions, a lifecycle rule has to do the rest
			return nil
		default:
			return remove("")
		}
	}
	return nil
}

// lockedUntil returns the end of the lock of a version; zero if it has none, or the server does not tell.
func (b *bucket) lockedUntil(ctx context.Context, name, version string) time.Time {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if _, until, err := b.client.GetObjectRetention(ctx, b.name, b.prefix+name, version); err == nil && until != nil {
		return *until
	}
	return time.Time{}
}

func (b *bucket) Lock(ctx context.Context, o Object, until time.Time) error {
	o, err := b.listed(ctx, o)
	if err != nil {
		return err
	}
	err = b.call(ctx, 0, func(ctx context.Context) error {
		return b.client.PutObjectRetention(ctx, b.name, b.prefix+o.Name,
			minio.PutObjectRetentionOptions{Mode: new(minio.Compliance), RetainUntilDate: new(until.UTC()), VersionID: o.versions[0]})
	})
	if err != nil && b.lockedUntil(ctx, o.Name, o.versions[0]).Unix() >= until.Unix() {
		return nil // a lock cannot be shortened
	}
	return err
}

func (b *bucket) Close() { b.transport.CloseIdleConnections() }
