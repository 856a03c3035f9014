package notifier

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"syscall"
)

// maxHeader bounds the header of a response. Its body is not read.
const maxHeader = 64 << 10

// client follows no redirect: that would turn a POST into a GET without the message, and tell another server the URL.
// It keeps no connection, because requests are rare.
var client = &http.Client{
	Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, MaxResponseHeaderBytes: maxHeader},
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

// request posts JSON to a URL. Without a body it sends a GET.
func request(ctx context.Context, url string, body []byte) error {
	method := http.MethodPost
	if body == nil {
		method = http.MethodGet
	}
	r, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return errors.New("the URL is not valid")
	}
	r.Header.Set("User-Agent", "marsd")
	if body != nil {
		r.Header.Set("Content-Type", "application/json")
	}
	response, err := client.Do(r)
	if err != nil {
		return withoutURL(ctx, err)
	}
	response.Body.Close()
	switch code := response.StatusCode; code / 100 {
	case 2:
		return nil
	case 3:
		return fmt.Errorf("the server redirects to another URL (HTTP %d), which marsd does not follow", code)
	default:
		return fmt.Errorf("the server answers HTTP %d %s", code, http.StatusText(code))
	}
}

// withoutURL describes an error in fixed words. The errors of package net/http name the URL or its host.
func withoutURL(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return errTimeout
	}
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return errors.New("the name of the server cannot be resolved")
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return errors.New("the certificate of the server is not trusted, has expired, or is for another name")
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno
	}
	return errors.New("the server has closed the connection, or speaks another protocol")
}
