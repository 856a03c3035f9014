// Package conf reads marsd.conf, and the values in it that marsd and marsadm have to read alike: pools, destinations of
// notifications, and the parts of a service.
package conf
