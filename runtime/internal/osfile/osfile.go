// Package osfile has the calls for files that package os lacks. None of them syncs: for that, see package durable.
package osfile

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
)

// Exists reports whether a file can be examined.
func Exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// ReadJSON decodes a file.
func ReadJSON(path string, into any) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, into)
}

// Remove removes a file. It is no error if there is none.
func Remove(path string) error { return IgnoreMissing(os.Remove(path)) }

// Replace writes a file so that readers see the old or the new content, and nothing in between.
func Replace(path string, data []byte, perm fs.FileMode) error {
	if err := os.WriteFile(path+".new", data, perm); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// CloseAll closes files whose errors do not matter.
func CloseAll(files []*os.File) {
	for _, f := range files {
		_ = f.Close()
	}
}

// IgnoreMissing returns nil for the error that a file does not exist.
func IgnoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Cause returns an error without its path, for messages that have the path already.
func Cause(err error) error {
	if p, ok := errors.AsType[*fs.PathError](err); ok {
		return p.Err
	}
	return err
}

// IgnoreEOF returns nil for errors that only mean the end of a stream.
func IgnoreEOF(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil
	}
	return err
}
