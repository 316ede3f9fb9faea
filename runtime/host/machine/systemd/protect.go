package systemd

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/coreos/go-systemd/v22/dbus"
)

// protection is a drop-in that leaves only deliberate ways to stop the unit, since that stops warren for good.
// RefuseManualStart refuses restarts, too. Unlike RefuseManualStop it allows systemctl stop, and Remove.
const protection = `# Written by warren. To restart the node, which keeps its tasks running: systemctl restart warren
[Unit]
RefuseManualStart=yes
IgnoreOnIsolate=yes
Conflicts=rescue.target
`

// protectionFile is beside the transient unit, so systemd removes the two together. Anywhere else it would keep the
// unit from being started again.
func (u *Unit) protectionFile() string {
	return filepath.Join("/run/systemd/transient", u.name+".d", "50-warren.conf")
}

// protect applies the protection to the active unit, unless it has it. It cannot be among the
// unit's first properties, since systemd would refuse that start as well.
func (u *Unit) protect(ctx context.Context, bus *dbus.Conn) error {
	refuses, err := bus.GetUnitPropertyContext(ctx, u.name, "RefuseManualStart")
	if err != nil || refuses.Value.Value() == true {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(u.protectionFile()), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(u.protectionFile(), []byte(protection), 0o644); err != nil {
		return err
	}
	return bus.ReloadContext(ctx)
}

// removeProtection removes a drop-in that has outlasted its unit because systemd never loaded it.
func (u *Unit) removeProtection() error {
	if err := os.Remove(u.protectionFile()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
