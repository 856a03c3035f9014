package machine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"mars/internal/sys/systemd"
)

// The owner of a directory above a mount point can put a symlink into its path after marsd has checked that.

// undoDivertedMount fails if the device was mounted elsewhere instead of on point, and removes that mount.
func (m *machine) undoDivertedMount(ctx context.Context, point, device string, before mountTable) error {
	table, err := m.readMounts()
	if err != nil || table.at(point).exists() {
		return err
	}
	number := deviceNumber(device)
	diverted := table.last(func(other mount) bool { return !slices.Contains(before.MountTable, other.Mount) && other.isOn(number) })
	if !diverted.exists() {
		return nil
	}
	_, err = runOnVolume(ctx, "umount", "--lazy", "--no-canonicalize", "--", diverted.Point)
	return errors.Join(fmt.Errorf("the path of the mount point %s has led to %s", point, diverted.Point), err)
}

// ownerScript enters the directory $1 before it checks the path, so a later change of that path has no effect.
const ownerScript = `cd -P "$1" || exit
[ "$PWD" = "$1" ] || { echo "the path has led to $PWD" >&2; exit 1; }
exec chown -- "$2" .`

// setOwner changes the owner of a directory whose path has no symlink.
func setOwner(ctx context.Context, dir, owner string) error {
	_, err := runOnVolume(ctx, "sh", "-c", ownerScript, "chown", dir, owner)
	if exit, failed := errors.AsType[*systemd.ExitError](err); failed {
		exit.Command = "change the owner of " + dir // the script would fill the report
	}
	return err
}
