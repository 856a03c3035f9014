package notifier

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"syscall"
	"time"

	"mars/internal/format/conf"
)

// maxHeader bounds the header of a response. Its body is not read.
const maxHeader = 64 << 10

// maxRetryAfter bounds the pause that a server can demand, so that one wrong answer does not end all notifications.
const maxRetryAfter = time.Hour

// webClient sends the requests to webhooks and heartbeats.
type webClient struct {
	proxy     *url.URL          // nil: that of the environment, if any
	transport http.RoundTripper // nil: the network
}

// statusError is an answer that is no success.
type statusError struct {
	code       int
	ofProxy    bool          // the proxy has refused the tunnel
	retryAfter time.Duration // 0: the server demands no pause
}

func (e statusError) Error() string {
	switch {
	case e.ofProxy:
		return fmt.Sprintf("the proxy answers HTTP %d %s", e.code, http.StatusText(e.code))
	case e.code/100 == 3:
		return fmt.Sprintf("the server redirects to another URL (HTTP %d), which marsd does not follow", e.code)
	}
	return fmt.Sprintf("the server answers HTTP %d %s", e.code, http.StatusText(e.code))
}

// isPermanent reports whether the server would refuse the same message again, but may accept another one.
func (e statusError) isPermanent() bool {
	isTemporary := e.code == http.StatusRequestTimeout || e.code == http.StatusTooManyRequests
	return e.code/100 == 4 && !isTemporary && !e.ofProxy
}

// request posts JSON to a URL. Without a body it sends a GET.
func (c webClient) request(ctx context.Context, address string, body []byte) error {
	method := http.MethodPost
	if body == nil {
		method = http.MethodGet
	}
	r, err := http.NewRequestWithContext(ctx, method, address, bytes.NewReader(body))
	if err != nil {
		return errors.New("the URL is not valid")
	}
	r.Header.Set("User-Agent", "marsd")
	if body != nil {
		r.Header.Set("Content-Type", "application/json")
	}
	proxy, origin := c.proxy, conf.NotifyProxySetting
	if proxy == nil {
		origin = "the environment"
		if proxy, err = http.ProxyFromEnvironment(r); err != nil {
			return errors.New("the proxy of the environment is not valid")
		}
	}
	err = c.send(r, proxy)
	if err != nil && proxy != nil {
		return fmt.Errorf("through the proxy %s of %s: %w", proxy.Host, origin, err)
	}
	return err
}

// send follows no redirect: that would turn a POST into a GET without the message, and tell another server the URL.
// It keeps no connection, because requests are rare.
func (c webClient) send(r *http.Request, proxy *url.URL) error {
	client := http.Client{Transport: c.transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	if client.Transport == nil {
		client.Transport = &http.Transport{Proxy: http.ProxyURL(proxy), OnProxyConnectResponse: checkTunnel,
			DisableKeepAlives: true, MaxResponseHeaderBytes: maxHeader}
	}
	response, err := client.Do(r)
	if err != nil {
		return withoutURL(r.Context(), err)
	}
	response.Body.Close()
	code := response.StatusCode
	if code/100 == 2 {
		return nil
	}
	return statusError{code: code, ofProxy: code == http.StatusProxyAuthRequired, retryAfter: retryAfter(response)}
}

func checkTunnel(_ context.Context, _ *url.URL, _ *http.Request, response *http.Response) error {
	if response.StatusCode == http.StatusOK {
		return nil
	}
	return statusError{code: response.StatusCode, ofProxy: true, retryAfter: retryAfter(response)}
}

// retryAfter returns the pause that an overloaded server demands. It compares a date with the clock of that server.
func retryAfter(response *http.Response) time.Duration {
	if response.StatusCode != http.StatusTooManyRequests && response.StatusCode != http.StatusServiceUnavailable {
		return 0
	}
	value := response.Header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 64); err == nil {
		return time.Duration(min(seconds, uint64(maxRetryAfter.Seconds()))) * time.Second
	}
	until, err := http.ParseTime(value)
	if err != nil {
		return 0
	}
	now, err := http.ParseTime(response.Header.Get("Date"))
	if err != nil {
		now = time.Now()
	}
	return min(max(until.Sub(now), 0), maxRetryAfter)
}

// withoutURL describes an error in fixed words. The errors of package net/http name the URL or its host.
func withoutURL(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return errTimeout
	}
	if refusal, ok := errors.AsType[statusError](err); ok {
		return refusal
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
