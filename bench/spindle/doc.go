// Package spindle simulates a mechanical disk with seeks, rotation and one head. It measures the write engine on a
// server whose log and data share one disk, with the same results on every machine.
//
// Time is the clock of package time. In a bubble of testing/synctest that clock is virtual, so ten minutes of a disk
// pass in seconds and every figure is repeatable.
//
// # Guarantees
//
//   - The disk serves one request at a time. That takes a seek proportional to the square root of the distance, the wait for
//     the sector, and the transfer at media rate. The write cache of the disk is off.
//   - Of the requests in its queue the disk serves the one that it reaches first (NCQ), unless one has waited for
//     Geometry.MaxAge. Measurements with and without the Engine use the same Disk and queue.
//   - A Datasync returns when the disk has stored everything that was written to the file before. If the file has grown, that
//     includes a commit of the file system's journal (see FS).
//
// # Non-guarantees
//
//   - The files of AddFile and of NewNull keep no content: they have a size, and read as ones.
//   - The model has no zones of different density, remapped sectors or track buffers. Reads of logged data that is still in
//     the page cache take no time.
//   - Processor time is not included: the figures are what the disk allows.
package spindle
