package audit

import (
	"bytes"
	"os"
	"slices"
	"time"
)

// WithFiles calls use with the open files of the log in a directory, the oldest first.
func WithFiles(dir string, use func([]*os.File) error) error {
	var files []*os.File
	var newer os.FileInfo
	for i := range MaxFiles { // in this order, a rotation can show a file twice, but hides none
		f, err := os.Open(filePath(dir, i))
		if os.IsNotExist(err) {
			continue
		}
		if err != nil {
			return err
		}
		defer f.Close()
		info, err := f.Stat()
		if err != nil {
			return err
		}
		if !os.SameFile(info, newer) {
			files = append(files, f)
		}
		newer = info
	}
	slices.Reverse(files)
	return use(files)
}

// TimeOf returns the time of an entry, for which the start of its line is enough.
func TimeOf(line []byte) (_ time.Time, ok bool) {
	rest, ok := bytes.CutPrefix(line, []byte(`{"time":"`))
	text, _, _ := bytes.Cut(rest, []byte(`"`))
	at, err := time.Parse(time.RFC3339Nano, string(text))
	return at, ok && err == nil
}
