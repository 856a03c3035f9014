// Package blockquery has the questions that one member asks another about the blocks of a device, and their answers.
package blockquery
