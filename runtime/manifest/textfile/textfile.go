// Package textfile decodes text files that users provide: manifests, passphrases, keys, logins. Editors and Windows save them with a
// byte-order mark, in UTF-16, or with other line endings. All readers of such files use this package, so that a text means the same
// everywhere.
package textfile

import (
	"bytes"
	"fmt"
	"os"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Error says where a file is not text.
type Error struct {
	Line   int // from 1
	Reason string
}

// Error implements error.
func (e *Error) Error() string { return fmt.Sprintf("line %d %s", e.Line, e.Reason) }

const bom = "\ufeff"

// Decode returns a text in UTF-8 without byte-order marks, with lines that end in "\n". The data is UTF-8, or has the
// mark of UTF-16. For anything else it returns an *Error together with the unchanged data, for files in which such bytes
// are in comments.
func Decode(data []byte) ([]byte, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	if err != nil {
		return data, err
	}
	if at := bytes.IndexByte(text, 0); at >= 0 {
		return data, errorAt(text, at, "has zero bytes, as after a power cut or in UTF-16 without a byte-order mark; "+
			"write the file again, as UTF-8")
	}
	if at := bytes.IndexRune(text, utf8.RuneError); at >= 0 && !utf8.Valid(data) { // also what is no character of UTF-16
		return data, errorAt(text, at, "is not UTF-8, as in a code page of Windows; save the file as UTF-8")
	}
	text = bytes.TrimSuffix(text, []byte("\x1a")) // DOS ends a file with it, and copy A+B C still does
	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	text = bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
	return bytes.ReplaceAll(text, []byte("\n"+bom), []byte("\n")), nil // if files with marks were joined
}

func errorAt(text []byte, at int, reason string) *Error {
	return &Error{Line: bytes.Count(text[:at], []byte("\n")) + 1, Reason: reason}
}

// Read reads and decodes a file.
func Read(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	text, err := Decode(data)
	if err != nil {
		return text, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}
