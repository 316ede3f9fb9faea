package encryption

import (
	"encoding/binary"
	"slices"
	"strings"
	"unicode/utf16"

	"warren.io/warren/runtime/textfile"
)

// Passphrases reads a passphrase in the same way, for NewReader. After it come all that any version has made of the same file, or of a Secret or
// variable with its content, likeliest first.
func Passphrases(file string, getenv func(string) string) ([]string, error) {
	p, data, err := readPassphrase(file, getenv, false)
	if err != nil {
		return nil, err
	}
	if len(data) == 0 {
		return nil, errEmptyPassphrase
	}
	start := data[:min(len(data), maxPassphraseFile02)]
	wide := []byte{0xff, 0xfe}
	for _, c := range utf16.Encode([]rune(p)) {
		wide = binary.LittleEndian.AppendUint16(wide, c)
	}
	var unique []string
	for _, candidate := range []string{
		p, ParsePassphrase(data), parseFile(data),
		string(data), strings.TrimRight(string(data), "\n"), // 0.2: a Secret, and a variable set to $(cat FILE)
		parseFile(start), strings.TrimSuffix(textfile.FirstLine(start), "\r"), // 0.2: a text file; 0.1: every file
		p + "\n", p + "\r\n", "\ufeff" + p, string(wide) + "\r\x00", string(wide), // the same if the file is lost and the passphrase is typed
	} {
		if candidate != "" && !slices.Contains(unique, candidate) {
			unique = append(unique, candidate)
		}
	}
	return unique, nil
}
