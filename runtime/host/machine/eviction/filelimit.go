package eviction

import (
	"bytes"
	"math"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/proc"
)

const fileLimitFile = "/proc/sys/fs/file-max"

// fileLimit lifts the machine's limit of open files, as systemd does at boot. A task can reach that limit between two
// looks, and a database that cannot open a file crashes. Without the limit, open files are memory like any other.
type fileLimit struct {
	file string
	log  logr.Logger
	// isCharged is set if open files count as a task's memory. If not, only the limit shows who leaks them.
	isCharged bool
	hasFailed bool
}

// chargesFiles reports whether a kernel with a command line counts open files as the memory of their control group.
func chargesFiles(support cgroups.Support, commandLine []byte) bool {
	return support.Memory && !bytes.Contains(commandLine, []byte("nokmem"))
}

// lift takes the present limit, or 0 if that is unknown, and reports whether it has changed it. It is called at each
// look, since an upgrade of a package may apply sysctl.conf again.
func (f *fileLimit) lift(limit int64) bool {
	if !f.isCharged || limit == 0 || limit == math.MaxInt {
		return false
	}
	err := proc.RaiseLimit(f.file, math.MaxInt)
	if err == nil {
		f.log.Info("raised fs.file-max to its maximum, so that no task can take all open files", "from", limit)
	} else if !f.hasFailed {
		f.log.Error(err, "cannot raise fs.file-max; a task can take all open files before it is stopped", "limit", limit)
	}
	f.hasFailed = err != nil
	return err == nil
}
