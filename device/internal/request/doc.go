// Package request is the layer between the front ends of a block device, such as the NBD server, and its Backend. A
// front end decodes requests and encodes answers. This package decides when a request may be executed and answered.
//
// All front ends of a block device share one Device. Each goroutine that receives requests has a Queue.
//
// # Guarantees
//
//   - A write is answered without an error only after Backend.Submit has returned nil for it. A flush, or a write with
//     FUA, is answered without an error only after a sync that began later has succeeded.
//   - Each write and flush of a batch that Queue.Begin has accepted gets one answer.
//   - A PacedBackend delays the answer to a write, but neither the write nor other requests.
//   - The requests of a client that has disconnected are refused, because it may have sent them again elsewhere.
//   - A request counts as in flight from Queue.Begin until its answer is ready.
//   - A batch allocates no memory and takes no lock, unless an answer is delayed or the queue has an Observer.
//
// # Non-guarantees
//
//   - Ranges and permissions are not checked: each protocol has its own errors for them.
//   - The number of requests in flight is not limited: the front end owns their memory.
package request
