package release

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store/durable"
)

// envelopeFile lies beside a stored program.
const envelopeFile = "release.json"

// Program is a stored program that has been checked.
type Program struct {
	Statement
	File *os.File
}

// Path returns the name by which to execute the program while it is open. It refers to the very file that was
// checked, whatever happens to the directory.
func (p *Program) Path() string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), p.File.Fd()) }

// Close closes the file.
func (p *Program) Close() error { return p.File.Close() }

// Open opens the program in a directory, if one of the keys has signed it for this kind of machine.
func Open(dir string, keys []pki.SigningKey) (*Program, error) {
	e, err := readEnvelope(dir)
	if err != nil {
		return nil, err
	}
	if _, err := e.signer(keys); err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	return e.open(dir)
}

// OpenIntact is like Open, but does not ask who has signed. It is for a confirmed program: retiring its key must not
// take a node back to a release that cannot read the data.
func OpenIntact(dir string) (*Program, error) {
	e, err := readEnvelope(dir)
	if err != nil {
		return nil, err
	}
	return e.open(dir)
}

// ReadStatement returns what a directory claims to have, without checking it.
func ReadStatement(dir string) (Statement, error) {
	e, err := readEnvelope(dir)
	if err != nil {
		return Statement{}, err
	}
	return e.Statement()
}

func readEnvelope(dir string) (e Envelope, _ error) {
	f, err := os.Open(filepath.Join(dir, envelopeFile))
	if err != nil {
		return e, err
	}
	defer f.Close()
	if err := readJSON(f, &e); err != nil {
		return e, fmt.Errorf("%s: %w", f.Name(), damaged(err))
	}
	return e, nil
}

func (e Envelope) open(dir string) (*Program, error) {
	s, err := e.Statement()
	if err == nil {
		err = s.checkMachine()
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	f, err := os.Open(filepath.Join(dir, programFile))
	if err != nil {
		return nil, err
	}
	if err := s.copyProgram(io.Discard, f); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", f.Name(), err), f.Close())
	}
	return &Program{Statement: s, File: f}, nil
}

// adopt reports whether a directory has the program. If so, it stores the envelope, whose signatures may be new.
func (e Envelope) adopt(dir string) (bool, error) {
	p, err := e.open(dir)
	if err != nil {
		return false, nil
	}
	defer p.Close()
	if stored, err := readEnvelope(dir); err == nil && bytes.Equal(encode(stored), encode(e)) {
		return true, durable.SyncDir(filepath.Dir(dir)) // the process that stored it may have been killed before this
	}
	return true, e.write(dir)
}

func (e Envelope) write(dir string) error {
	return durable.WriteBlocking(filepath.Join(dir, envelopeFile), encode(e))
}

// store replaces a directory by one with the program that unpack writes. It gets its name when it is on the disk.
func (e Envelope) store(dir string, size int64, unpack func(io.Writer) error) error {
	parent, draft := filepath.Dir(dir), dir+".new"
	defer os.RemoveAll(draft)
	if err := errors.Join(os.RemoveAll(draft), os.MkdirAll(draft, 0o700)); err != nil {
		return err
	}
	if err := checkRoom(draft, size); err != nil {
		return err
	}
	if err := writeProgram(filepath.Join(draft, programFile), unpack); err != nil {
		return err
	}
	if err := e.write(draft); err != nil {
		return err
	}
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if err := os.Rename(draft, dir); err != nil {
		return err
	}
	return errors.Join(durable.SyncDir(parent), durable.SyncDir(filepath.Dir(parent))) // the parent may be new, too
}

func writeProgram(file string, unpack func(io.Writer) error) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err := unpack(f); err != nil {
		return errors.Join(err, f.Close())
	}
	// Processes that drop their privileges execute it again.
	return errors.Join(f.Chmod(0o755), f.Sync(), f.Close())
}
