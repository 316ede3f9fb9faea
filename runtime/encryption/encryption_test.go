package encryption

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
)

// quick stands for a derivation that takes long.
func quick(passphrase string) keyFunc {
	return func(salt []byte, _ int) ([]byte, error) {
		return passphraseKey(passphrase)(salt, 1)
	}
}

func sealed(t testing.TB, text []byte) []byte {
	t.Helper()
	var out bytes.Buffer
	w, err := newWriter(&out, rounds, quick("secret"))
	if err != nil {
		t.Fatal(err)
	}
	for rest := text; len(rest) > 0; { // in pieces of any size
		n := min(len(rest), 1+rand.IntN(3*chunkSize))
		if _, err := w.Write(rest[:n]); err != nil {
			t.Fatal(err)
		}
		rest = rest[n:]
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func opened(data []byte, passphrase string) ([]byte, error) {
	r, err := newReader(bytes.NewReader(data), rounds, quick(passphrase))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

func noise(n int) []byte {
	out := make([]byte, n)
	for i := range out {
		out[i] = byte(rand.Uint32())
	}
	return out
}

func TestRoundTrip(t *testing.T) {
	for _, n := range []int{0, 1, chunkSize - 1, chunkSize, chunkSize + 1, 2 * chunkSize, 5*chunkSize + 17} {
		text := noise(n)
		data := sealed(t, text)
		if got, err := opened(data, "secret"); err != nil || !bytes.Equal(got, text) {
			t.Errorf("%d bytes: %d came back, %v", n, len(got), err)
		}
		if _, err := opened(data, "Secret"); !errors.Is(err, ErrWrongPassphrase) {
			t.Errorf("%d bytes with a wrong passphrase: %v", n, err)
		}
	}
}

// The real rounds, once.
func TestPassphrases(t *testing.T) {
	var out bytes.Buffer
	w, err := NewWriter(&out, "correct horse")
	if err == nil {
		_, err = io.WriteString(w, "battery")
	}
	if err = errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	r, err := NewReader(&out, "another", "correct horse")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(r); err != nil || string(got) != "battery" {
		t.Errorf("%q %v", got, err)
	}
}

func TestSameTextIsSealedDifferently(t *testing.T) {
	a, b := sealed(t, []byte("text")), sealed(t, []byte("text"))
	if bytes.Equal(a[headSize:], b[headSize:]) || bytes.Contains(a, []byte("text")) {
		t.Error("the text shows")
	}
}

func TestEveryChangeIsNoticed(t *testing.T) {
	text := noise(3*chunkSize + 100)
	data := sealed(t, text)
	for range 300 {
		bad := bytes.Clone(data)
		at := rand.IntN(len(bad))
		if rand.IntN(3) == 0 {
			at = rand.IntN(headSize)
		}
		bad[at] ^= 1 << rand.IntN(8)
		if got, err := opened(bad, "secret"); err == nil {
			t.Fatalf("a flipped bit in byte %d went unnoticed", at)
		} else if !bytes.HasPrefix(text, got) {
			t.Fatalf("a flipped bit in byte %d: what was given out was never written", at)
		}
	}
	for _, n := range []int{0, 1, len(magic), headSize - 1, headSize, headSize + 5, headSize + chunkSize, headSize + chunkSize + tagSize, len(data) - 1} {
		if _, err := opened(data[:n], "secret"); err == nil {
			t.Errorf("cut off after %d bytes, and nobody noticed", n)
		}
	}
	if _, err := opened(data[:headSize+2*(chunkSize+tagSize)], "secret"); !errors.Is(err, ErrTruncated) {
		t.Errorf("cut off between two chunks: %v", err)
	}
	if _, err := opened(append(bytes.Clone(data), 0), "secret"); !errors.Is(err, ErrDamaged) {
		t.Errorf("with a byte more: %v", err)
	}
	if _, err := opened([]byte("PK\x03\x04 something else that is long enough to be a header of ours, too"), "secret"); !errors.Is(err, ErrNotSealed) {
		t.Errorf("another file: %v", err)
	}
}

func TestOrderIsAuthenticated(t *testing.T) {
	data := sealed(t, noise(4*chunkSize))
	chunk := func(b []byte, i int) []byte {
		return b[headSize+i*(chunkSize+tagSize) : headSize+(i+1)*(chunkSize+tagSize)]
	}
	bad := bytes.Clone(data)
	copy(chunk(bad, 0), chunk(data, 1))
	copy(chunk(bad, 1), chunk(data, 0))
	if _, err := opened(bad, "secret"); !errors.Is(err, ErrDamaged) {
		t.Errorf("two chunks are exchanged: %v", err)
	}
	other := sealed(t, noise(4*chunkSize))
	bad = bytes.Clone(data)
	copy(chunk(bad, 1), chunk(other, 1))
	if _, err := opened(bad, "secret"); !errors.Is(err, ErrDamaged) {
		t.Errorf("a chunk of another file: %v", err)
	}
}

func TestPassphraseIsFound(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pass")
	if err := os.WriteFile(file, []byte("from a file\nsecond line\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	env := func(name string) string { return map[string]string{PassphraseVariable: "environ"}[name] }
	if p, err := NewPassphrase(file, env); p != "from a file" || err != nil {
		t.Errorf("%q %v", p, err)
	}
	if p, err := Passphrases("", env); err != nil || p[0] != "environ" {
		t.Errorf("%q %v", p, err)
	}
	if _, err := NewPassphrase("", env); err == nil {
		t.Error("a new passphrase of 7 characters is taken")
	}
	if _, err := NewPassphrase(file+"x", env); err == nil {
		t.Error("a file that is not there")
	}
}

// However a file is saved, what is sealed with it opens with the passphrase as it is typed, and what the first release sealed with the
// bytes of its first line opens with that file still. What the usual editors saved opens with the typed passphrase even so.
func TestPassphraseFilesOfEditors(t *testing.T) {
	const typed = "näive horse battery"
	file := filepath.Join(t.TempDir(), "pass")
	for _, c := range []struct {
		name, content string
		also          bool // opens what the first release sealed when it is typed
	}{
		{"UTF-8", typed + "\nmore", true},
		{"Windows", typed + "\r\n", true},
		{"mark", "\ufeff" + typed + "\r\n", true},
		{"old Mac", typed + "\rmore", false},
		{"UTF-16", in16("\ufeff"+typed+"\r\n", binary.LittleEndian), true},
		{"UTF-16 without an end", in16("\ufeff"+typed, binary.LittleEndian), true},
		{"UTF-16BE", in16("\ufeff"+typed+"\r\n", binary.BigEndian), false},
		{"UTF-16 without a mark", in16(typed+"\n", binary.LittleEndian), false},
	} {
		if err := os.WriteFile(file, []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		if p, err := NewPassphrase(file, os.Getenv); p != typed || err != nil {
			t.Errorf("%s: %q %v", c.name, p, err)
		}
		line, _, _ := strings.Cut(c.content, "\n")
		released := strings.TrimSuffix(line, "\r")
		if all, err := Passphrases(file, os.Getenv); err != nil || all[0] != typed || !slices.Contains(all, released) {
			t.Errorf("%s: %q %v", c.name, all, err)
		}
		all, err := Passphrases("", func(string) string { return typed })
		if err != nil || slices.Contains(all, released) != c.also {
			t.Errorf("%s, typed: %q %v", c.name, all, err)
		}
	}
	if err := os.WriteFile(file, []byte("by \xff chance\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if p, err := NewPassphrase(file, os.Getenv); p != "by \xff chance" || err != nil {
		t.Errorf("%q %v", p, err)
	}
}

// A file, and a Secret or variable with its content, give the same passphrase. The file also opens what 0.2 made of any of them.
func TestOneReading(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pass")
	for _, c := range []struct{ content, want, ofFile string }{
		{content: "some words", want: "some words"},
		{content: "some words\n", want: "some words"},
		{content: "some words\r\n", want: "some words"},
		{content: "\ufeffsome words \n\n", want: "some words "},
		{content: in16("\ufeffsome words\r\n", binary.LittleEndian), want: "some words"},
		{content: "\x9c\nrandom\x00bytes", want: "\x9c\nrandom\x00bytes"},
		{content: "\n\x9crandom bytes\n\n", want: "\n\x9crandom bytes\n"},
		{content: strings.Repeat("\x9c", 70<<10), want: strings.Repeat("\x9c", 70<<10)},
		{content: "-----BEGIN KEY-----\r\nsecret\r\n", want: "-----BEGIN KEY-----\nsecret", ofFile: "-----BEGIN KEY-----"},
	} {
		if err := os.WriteFile(file, []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		env := func(string) string { return c.content }
		ofFile, err1 := NewPassphrase(file, env)
		ofVariable, err2 := NewPassphrase("", env)
		ofSecret := ParsePassphrase([]byte(c.content))
		if err := errors.Join(err1, err2); err != nil || ofFile != cmp.Or(c.ofFile, c.want) || ofVariable != c.want || ofSecret != c.want {
			t.Errorf("%.40q: file %.40q, variable %.40q, Secret %.40q, %v", c.content, ofFile, ofVariable, ofSecret, err)
		}
		line, _, _ := strings.Cut(c.content[:min(len(c.content), 64<<10)], "\n")
		for _, from := range []string{file, ""} {
			all, err := Passphrases(from, env)
			for _, used := range []string{ofFile, ofSecret, c.content, strings.TrimRight(c.content, "\n"), strings.TrimSuffix(line, "\r")} {
				if used != "" && !slices.Contains(all, used) {
					t.Errorf("%.40q does not open a backup made with %.40q: %v", c.content, used, err)
				}
			}
		}
	}
	typed, err := Passphrases("", func(string) string { return "some words" })
	if err != nil || !slices.Contains(typed, "some words\n") || !slices.Contains(typed, "some words\r\n") {
		t.Errorf("typed: %q, %v", typed, err)
	}
}

func in16(text string, order binary.AppendByteOrder) string {
	var out []byte
	for _, c := range utf16.Encode([]rune(text)) {
		out = order.AppendUint16(out, c)
	}
	return string(out)
}

// FuzzRead: whatever is read, only what was written comes out, or an error.
func FuzzRead(f *testing.F) {
	text := []byte("some text that was sealed")
	whole := sealed(f, text)
	f.Add(whole)
	f.Add(whole[:len(whole)-3])
	f.Add([]byte(magic))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, data []byte) {
		got, err := opened(data, "secret")
		if err == nil && !bytes.Equal(got, text) {
			t.Fatalf("opened what was never sealed: %q", got)
		}
	})
}
