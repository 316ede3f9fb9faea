package membership

import (
	"errors"
	"fmt"
	"os"

	"warren.io/warren/runtime/host/machine/datadisk"
)

// CheckDisks fails while a disk of a data directory is not mounted. Nothing may be written there until then.
func CheckDisks(dir string) error { return datadisk.Check(dir, CheckNode(dir) == nil) }

func (r Recovery) continueWithoutDisk() error {
	if CheckDisks(r.DataDir) == nil {
		return errors.New("no disk is missing")
	}
	if CheckNode(r.DataDir) != nil {
		return fmt.Errorf("without its disk there is no node in %s; "+
			"try: warren recover --from BACKUP --without-disk, or warren reset", r.DataDir)
	}
	if err := r.ExpectPresentDisks(); err != nil {
		return err
	}
	if err := CheckDisks(r.DataDir); err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "the node continues with what is in %s\n", r.DataDir)
	return nil
}

// ExpectPresentDisks makes the node wait for the disks that are mounted now, and for no others.
func (r Recovery) ExpectPresentDisks() error {
	err := datadisk.Unmark(r.DataDir)
	_ = datadisk.Mark(r.DataDir) // the next start tries again, and reports a failure
	return err
}
