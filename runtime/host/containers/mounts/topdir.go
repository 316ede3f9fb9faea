package mounts

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// topDir is the owner and mode of a volume's top directory.
type topDir struct{ uid, gid, mode uint32 }

// writer is the user of a task.
type writer struct {
	specs.User
	obeysModes bool // even as root
}

func writerOf(t *v1.TaskTemplate, usr specs.User) writer {
	override := []string{"CAP_DAC_OVERRIDE"}
	return writer{usr, !t.Privileged && !slices.Contains(t.Capabilities.Of(override, override), override[0])}
}

func statTopDir(dir string) (topDir, error) {
	var st unix.Stat_t
	err := unix.Stat(dir, &st)
	return topDir{st.Uid, st.Gid, st.Mode &^ unix.S_IFMT}, err
}

// wantedTopDir returns what a volume with an owner asks for.
func wantedTopDir(v host.Volume, usr writer) topDir {
	mode, _ := strconv.ParseUint(cmp.Or(v.Mode, "755"), 8, 32) // the API has validated it
	if uid, gid, ok := v1.ParseOwner(v.Owner); ok {
		return topDir{uid, gid, uint32(mode)}
	}
	return topDir{usr.UID, usr.GID, uint32(mode)}
}

func (d topDir) isWritableBy(usr writer) bool {
	const byOwner, byGroup, byOthers = 0o300, 0o030, 0o003
	switch {
	case usr.UID == 0 && !usr.obeysModes:
		return true
	case usr.UID == d.uid:
		return d.mode&byOwner == byOwner
	case usr.GID == d.gid, slices.Contains(usr.AdditionalGids, d.gid):
		return d.mode&byGroup == byGroup
	}
	return d.mode&byOthers == byOthers
}

func (d topDir) set(dir string) error {
	if err := errors.Join(unix.Chown(dir, int(d.uid), int(d.gid)), unix.Chmod(dir, d.mode)); err != nil {
		return fmt.Errorf("set the owner and mode of the volume: %w", err)
	}
	return nil
}

// ownNew gives a new volume its owner and mode. It keeps those from the image where the change would lock the program
// out.
func ownNew(dir string, v host.Volume, usr writer) error {
	if v.Owner == "" {
		return nil
	}
	has, err := statTopDir(dir)
	if err != nil {
		return err
	}
	if usr.UID == 0 && has.uid != 0 { // the program is likely to become that user
		usr = writer{User: specs.User{UID: has.uid, GID: has.gid}}
	}
	want := wantedTopDir(v, usr)
	if has.isWritableBy(usr) && (v.Owner == v1.OwnerTask || !want.isWritableBy(usr)) {
		return nil
	}
	return want.set(dir)
}

// ownEmpty gives an empty volume its owner and mode if only that lets the task write. So a user who has forgotten chown
// can make up for it, as in Docker.
func ownEmpty(dir string, v host.Volume, usr writer) error {
	if v.Owner == "" {
		return nil
	}
	has, err := statTopDir(dir)
	if err != nil {
		return err
	}
	want := wantedTopDir(v, usr)
	isOfAnotherTask := v.Owner == v1.OwnerTask && has.uid != 0
	helps := want.isWritableBy(usr) && !has.isWritableBy(usr)
	if isOfAnotherTask || !helps || !isEmptyDir(dir) {
		return nil
	}
	return want.set(dir)
}

func isEmptyDir(dir string) bool {
	f, err := os.Open(dir)
	if err != nil {
		return false
	}
	defer f.Close()
	_, err = f.Readdirnames(1)
	return errors.Is(err, io.EOF)
}
