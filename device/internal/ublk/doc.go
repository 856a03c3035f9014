// Package ublk is the front end for the ublk driver of Linux, which passes the requests of a block device through
// shared memory and io_uring. Driver creates, finds and removes devices; a Server passes their requests to the request
// layer. Package kernel decides when, and docs/internals/design/kernel.md has the facts about the driver.
//
// # Guarantees
//
//   - A device outlives its Server, however that ends. The kernel sends the unanswered requests to the next one.
//   - After Server.Stop no further write is executed, and no request fails.
//   - This process never waits inside the kernel for a request to its own device, so it can always be killed.
//
// # Non-guarantees
//
//   - Requests wait for the next Server without a time limit. Only Driver.Remove lets them fail.
//   - Every error of the backend reaches the application as EIO.
package ublk
