package tasklog

import (
	"os"
	"path/filepath"
	"slices"
)

// File is one of the files of a log.
type File struct {
	Path string
	Size int64
}

// Files returns the files of a log, the oldest first.
func Files(dir string) (files []File) {
	for i, missing := 0, 0; missing < 2 || i < DefaultKeep; i++ { // one is missing during a rotation
		path := filepath.Join(dir, fileName(i))
		if info, err := os.Stat(path); err == nil {
			files = append(files, File{Path: path, Size: info.Size()})
		} else {
			missing++
		}
	}
	slices.Reverse(files)
	return files
}

// Size returns the size of all files of a log.
func Size(dir string) (size int64) {
	for _, f := range Files(dir) {
		size += f.Size
	}
	return size
}
