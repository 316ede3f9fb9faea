// Package system has what warrenctl does differently on Linux and macOS than on Windows.
package system

import "os"

// IsResize reports whether a signal says that the size of the terminal has changed.
func IsResize(s os.Signal) bool { return s == resize }
