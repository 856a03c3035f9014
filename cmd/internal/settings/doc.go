// Package settings defines the settings of marsd in one place, for the flags, the environment and the file of --config.
// The manual and the commented file in packaging are generated from these definitions.
package settings
