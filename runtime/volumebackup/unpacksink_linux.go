package volumebackup

import (
	"cmp"
	"errors"
)

// Unpack creates the tree that fill passes to a Sink in a directory, and touches nothing outside it.
// The caller has to sync the result. It works only on Linux.
func Unpack(dir string, fill func(Sink) error) error {
	u, err := unpackTo(dir)
	if err != nil {
		return err
	}
	err = fill(unpackSink{u})
	return errors.Join(err, u.close())
}

type unpackSink struct{ u *unpacker }

// Dir implements Sink.
func (s unpackSink) Dir(path string) error {
	if err := checkPath(path); err != nil {
		return err
	}
	return s.u.dir(path)
}

// Data implements Sink.
func (s unpackSink) Data(path string, offset int64, data []byte) error {
	if err := checkPath(path); err != nil {
		return err
	}
	return s.u.data(path, offset, data)
}

// End implements Sink.
func (s unpackSink) End(e Entry) error {
	if err := checkPath(e.Path); err != nil {
		return err
	}
	return s.u.end(e.record())
}

// Link implements Sink.
func (s unpackSink) Link(path, target string) error {
	if err := cmp.Or(checkPath(path), checkPath(target)); err != nil {
		return err
	}
	return s.u.link(path, target)
}
