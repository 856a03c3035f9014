// Package request is the layer between the front ends of a block device and its Backend.
package request
