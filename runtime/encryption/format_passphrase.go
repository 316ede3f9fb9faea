package encryption

import (
	"bytes"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

// How bytes become a passphrase is part of the format of all that is encrypted: another reading gives another key. So this
// file shares no code with the readers of other text files, and its results must never change.

const byteOrderMark = "\ufeff"

var (
	littleEndian = unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	bigEndian    = unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
)

// ParsePassphrase returns the passphrase in the content of a file, a Secret or a variable. Text means the same in every
// encoding and without the newlines at its end, which editors and echo add. Anything else may be random bytes, and loses
// only one line ending.
func ParsePassphrase(data []byte) string {
	if text, ok := asText(data); ok {
		return strings.TrimRight(text, "\n")
	}
	return strings.TrimSuffix(strings.TrimSuffix(string(data), "\n"), "\r")
}

// parseFile is ParsePassphrase, except that a text file may have notes after its first line. A Secret has none: its first
// line may be the header of a PEM key, which everybody knows.
func parseFile(data []byte) string {
	if text, ok := asText(data); ok {
		return firstLine(text)
	}
	return ParsePassphrase(data)
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}

// asText returns UTF-8 without byte-order marks, with lines that end in "\n". ok is false if the data is no text.
func asText(data []byte) (text string, ok bool) {
	text = string(data)
	if wide := utf16Of(data); wide != nil {
		text, _ = wide.NewDecoder().String(text) // it replaces what is invalid
		if again, _ := wide.NewEncoder().String(text); again != string(data) {
			return "", false
		}
	}
	text = strings.TrimSuffix(text, "\x1a") // DOS ends a file with it
	if !utf8.ValidString(text) || strings.Contains(text, "\x00") {
		return "", false
	}
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	return strings.ReplaceAll(strings.TrimPrefix(text, byteOrderMark), "\n"+byteOrderMark, "\n"), true
}

// utf16Of recognizes UTF-16 by its mark, or by the zero bytes of ASCII. It returns nil for other data.
func utf16Of(data []byte) encoding.Encoding {
	zero := func(i int) bool { return i < len(data) && data[i] == 0 }
	switch {
	case len(data)%2 != 0:
		return nil
	case bytes.HasPrefix(data, []byte{0xff, 0xfe}), !zero(0) && zero(1) && !zero(2) && zero(3):
		return littleEndian
	case bytes.HasPrefix(data, []byte{0xfe, 0xff}), zero(0) && !zero(1) && zero(2) && !zero(3):
		return bigEndian
	}
	return nil
}

// Passphrases reads a passphrase as NewPassphrase does, for NewReader. After it come all that any release has made of the
// same file, or of a Secret or variable with its content, the likeliest first.
func Passphrases(file string, getenv func(string) string) ([]string, error) {
	p, data, err := readPassphrase(file, getenv, false)
	if err != nil {
		return nil, err
	}
	if len(data) == 0 {
		return nil, errEmptyPassphrase
	}
	start := data[:min(len(data), 64<<10)] // releases 0.1 and 0.2 read no more of a file
	wide, _ := littleEndian.NewEncoder().String(byteOrderMark + p)
	var unique []string
	for _, candidate := range []string{
		p, ParsePassphrase(data), parseFile(data),
		string(data), strings.TrimRight(string(data), "\n"), // 0.2: a Secret, and a variable set to $(cat FILE)
		parseFile(start), strings.TrimSuffix(firstLine(string(start)), "\r"), // 0.2: a text file; 0.1: every file
		p + "\n", p + "\r\n", byteOrderMark + p, wide + "\r\x00", wide, // the same if the passphrase is typed
	} {
		if candidate != "" && !slices.Contains(unique, candidate) {
			unique = append(unique, candidate)
		}
	}
	return unique, nil
}
