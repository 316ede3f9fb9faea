package textfile

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"
)

// in16 is a text as Windows saves it when asked for "Unicode".
func in16(text string, order binary.AppendByteOrder) string {
	var out []byte
	for _, c := range utf16.Encode([]rune(text)) {
		out = order.AppendUint16(out, c)
	}
	return string(out)
}

func TestDecode(t *testing.T) {
	const text = "näme: 😀\nb\n"
	for name, in := range map[string]string{
		"UTF-8":        text,
		"mark":         "\ufeff" + text,
		"Windows":      "\ufeffnäme: 😀\r\nb\r\n",
		"DOS":          "näme: 😀\r\nb\r\n\x1a",
		"old Mac":      "näme: 😀\rb\r",
		"put together": "\ufeffnäme: 😀\n\ufeffb\n",
		"UTF-16LE":     in16("\ufeffnäme: 😀\r\nb\r\n", binary.LittleEndian),
		"UTF-16BE":     in16("\ufeff"+text, binary.BigEndian),
	} {
		if got, err := Decode([]byte(in)); err != nil || string(got) != text {
			t.Errorf("%s: %q %v", name, got, err)
		}
	}
	for _, in := range []string{"", "a", "ab", "\ufffd"} {
		if got, err := Decode([]byte(in)); err != nil || string(got) != in {
			t.Errorf("%q: %q %v", in, got, err)
		}
	}
}

func TestDecodeRefusesWhatIsNoText(t *testing.T) {
	for in, want := range map[string]string{
		"a\nb\xe4r\n":                    "line 2 is not UTF-8, as in a code page",
		"\ufeffa\nb\xe4r\n":              "line 2 is not UTF-8",
		"a\n\n\x00":                      "line 3 has zero bytes, as after a power cut",
		in16("ä\n", binary.LittleEndian): "UTF-16 without a byte-order mark",
		in16("a\n", binary.BigEndian):    "UTF-16 without a byte-order mark",
		"\xff\xfea\x00\n\x00\x00\xd8":    "line 2 is not UTF-8", // half of a character
		"\xff\xfea\x00\n\x00b":           "line 2 is not UTF-8", // half of a unit
	} {
		_, err := Decode([]byte(in))
		if wrong, ok := errors.AsType[*Error](err); !ok || !strings.Contains(wrong.Error(), want) {
			t.Errorf("%q: %v, want %q", in, err, want)
		}
	}
}

func TestRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a")
	if err := os.WriteFile(path, []byte("\ufeffone\r\ntwo"), 0o600); err != nil {
		t.Fatal(err)
	}
	text, err := Read(path)
	if err != nil || !strings.HasPrefix(string(text), "one\n") {
		t.Errorf("%q %v", text, err)
	}
	if err := os.WriteFile(path, []byte("\xe4"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(path); err == nil || err.Error() != path+": line 1 is not UTF-8, as in a code page of Windows; save the file as UTF-8" {
		t.Error(err)
	}
	if _, err := Read(path + "x"); !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte("\xff\xfea\x00"))
	f.Add([]byte("a\r\n\ufeffb"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if text, err := Decode(data); err == nil && !utf8.Valid(text) {
			t.Fatalf("%q is no UTF-8", text)
		}
	})
}
