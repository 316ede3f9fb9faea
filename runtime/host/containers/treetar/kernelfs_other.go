//go:build !linux

package treetar

import "os"

func kernels(*os.File) bool { return false }
