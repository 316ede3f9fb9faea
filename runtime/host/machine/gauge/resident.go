package gauge

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// Program has the ranges of memory to which the file of this program is mapped.
type Program []struct{ start, end uintptr }

// OwnProgram finds those ranges.
func OwnProgram() (p Program) {
	file, err := os.Readlink("/proc/self/exe")
	if err != nil {
		return nil
	}
	for line := range strings.Lines(string(read("/proc/self/maps"))) {
		var r struct{ start, end uintptr }
		if _, err := fmt.Sscanf(line, "%x-%x", &r.start, &r.end); err == nil && strings.HasSuffix(line, " "+file+"\n") {
			p = append(p, r)
		}
	}
	return p
}

// Lock keeps each page of the program in memory once it is there. A machine that thrashes drops them faster than a
// slow disk brings them back. Without the right to lock memory, it does nothing.
func (p Program) Lock() {
	const onFault = 1 // MLOCK_ONFAULT
	for _, r := range p {
		_, _, _ = unix.Syscall(unix.SYS_MLOCK2, r.start, r.end-r.start, onFault)
	}
}

// Unlock undoes Lock.
func (p Program) Unlock() {
	for _, r := range p {
		_, _, _ = unix.Syscall(unix.SYS_MUNLOCK, r.start, r.end-r.start, 0)
	}
}
