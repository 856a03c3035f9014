package conf

// The code in service*.go has the syntax of the parts of a service, and the setting by which a node allows them.
//
// # Guarantees
//
//   - A value that passes its check has no blank, quote, control character, percent sign or dollar sign, and does not
//     begin with a dash. It is plain text in a unit file and on a command line. Only a unit can have a backslash.
//   - No mount option names a device, a file or a program.
//   - The zero Allowance allows nothing.
//
// # Non-guarantees
//
//   - The package reads no file. The program that mounts has to refuse a path with a symlink.
