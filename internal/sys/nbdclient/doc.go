// Package nbdclient is an NBD client for `marsd demo`, tests and benchmarks: fixed newstyle GO, structured replies, several
// connections, many requests in flight, errors as errno. Raw sends the steps of the protocol one by one, for tests with requests
// that no normal client sends.
//
// # Guarantees
//
//   - All methods of Client may be called concurrently. If a request returns nil, the server has acknowledged it.
//   - Flush covers all requests that returned before it was called, on all connections. The client uses several connections only if
//     the server offers CAN_MULTI_CONN.
//   - The caller's memory is not used after a call has returned, even if its context ended first.
//   - If the server refuses a request, the error is an *Error, which errors.Is finds by its syscall.Errno.
//
// # Non-guarantees
//
//   - A broken connection is not replaced: every later request on it returns the cause.
//   - If the context of a request ends, the server may or may not execute the request.
//   - Requests larger than Client.MaxRequest are split and not atomic. There is no TLS.
package nbdclient
