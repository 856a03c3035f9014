// Package nbd exports block devices over the NBD protocol (fixed newstyle) to any NBD client: the kernel, qemu, libnbd, fio.
// It moves requests between sockets and a Backend, and knows neither logs nor clusters.
//
// # Guarantees
//
//   - A write is acknowledged after Backend.Submit has returned nil for it, a FLUSH or FUA request after Backend.Sync has
//     called back without an error. CAN_MULTI_CONN is offered because Sync covers the writes of all connections.
//   - A reply starts only when its data is complete: a failed read is an error reply, never a broken stream. Errors reach the
//     client as one of the values that NBD allows.
//   - A read that arrives after the acknowledgement of a write returns its data, on every connection. Within the requests of
//     one receive, a write before a read is submitted before the read is executed.
//   - A refused request (beyond the end, read-only, unknown command or flag) changes nothing. The server discards its payload,
//     so it can decode the next request. A wrong magic number or a write of more than 32 MiB ends the connection with a log
//     line that names the reason.
//   - A write whose payload did not arrive completely changes nothing.
//   - Config.MaxMemory limits the memory of all clients on unix sockets together, and separately that of all others. A client
//     that does not read its replies, or does not send the data that it has announced, blocks only itself, and is disconnected
//     when others need the memory.
//   - The clients of one listener cannot use up the connections of another, and network clients cannot use up the memory for
//     clients on unix sockets.
//   - Block status never reports data as zero. FAST_ZERO is accepted only if the backend reports that it is fast; a refused
//     one changes nothing.
//   - With ServeTLS and require, a client without TLS learns not even the names of exports. What was negotiated before STARTTLS
//     is discarded.
//   - OpenCount falls as soon as a client is gone and its requests in flight are finished. Remove and Close wait for that.
//
// # Non-guarantees
//
//   - Requests in flight at the same time have no order, not even on one connection, as the protocol says.
//     A read is in flight until the client has received its reply.
//   - Writes larger than the unit of the Backend are not atomic.
//   - A connection may stay idle, or stop in the middle of a request, for any time: only the handshake has a deadline.
//   - Without ServeTLS there is no authentication: every client that can connect can write. Protect the unix socket by the
//     permissions of its directory.
//   - No extended headers: one request reaches at most 4 GiB, and one with data 32 MiB.
package nbd
