package osfile

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"runtime"
	"strings"
)

// This file has the rules for files that travel between Windows and Linux.

// ModeFromWindows returns the mode that a file of this machine gets on Linux. Windows has no modes, and reports that everybody may write.
func ModeFromWindows(local fs.FileMode) fs.FileMode {
	if runtime.GOOS == "windows" {
		return local &^ 0o022
	}
	return local
}

// device matches the names of devices, which Windows 10 also finds before an extension.
var device = regexp.MustCompile(`(?i)^(con|prn|aux|nul|conin\$|conout\$|(com|lpt)[1-9¹²³]) *(\.|$)`)

// WindowsNames are the files of a tree that is being written on Windows, by their paths in lower case.
type WindowsNames map[string]string

// Add adds a path with slashes, whose directory was added before. It fails if Windows would refuse the name, or take it for another file's.
func (all WindowsNames) Add(name string) error {
	base, folded := path.Base(name), strings.ToLower(name)
	if i := strings.IndexFunc(base, func(r rune) bool { return r < ' ' || strings.ContainsRune(`<>:"\|?*`, r) }); i >= 0 {
		return fmt.Errorf("names on Windows cannot contain %q", base[i])
	}
	switch other, taken := all[folded]; {
	case strings.HasSuffix(base, ".") || strings.HasSuffix(base, " "):
		return errors.New("names on Windows cannot end with a dot or a space")
	case device.MatchString(base):
		return errors.New("on Windows this is the name of a device")
	case taken && other != name:
		return fmt.Errorf("on Windows this is the same name as %s", path.Base(other))
	}
	all[folded] = name
	return nil
}
