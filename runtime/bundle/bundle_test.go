package bundle

import (
	"archive/tar"
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"warren.io/warren/runtime/pki"
)

var noon = time.Date(2026, 11, 1, 12, 0, 0, 0, time.UTC)

func newKey(t *testing.T) (ssh.Signer, pki.SigningKey) {
	t.Helper()
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	s, err := ssh.NewSignerFromSigner(private)
	if err != nil {
		t.Fatal(err)
	}
	return s, pki.SigningKey{PublicKey: s.PublicKey(), Comment: "anna"}
}

func fileOf(name, text string) File {
	sum := sha256.Sum256([]byte(text))
	f := File{Name: name, Size: int64(len(text)), SHA256: hex.EncodeToString(sum[:])}
	if name == Blobs {
		f.Name += f.SHA256
	}
	return f
}

// small is a bundle with one file of each sort.
func small(t *testing.T, key ssh.Signer) []byte {
	t.Helper()
	texts := map[string]string{}
	x := Index{Name: "site", Number: 7, Made: noon, Prune: true}
	for _, f := range [][2]string{{Manifests + "web.yaml", "kind: Service\n"}, {Manifests + "more/db.yaml", "kind: Volume\n"},
		{Layout, `{"imageLayoutVersion":"1.0.0"}`}, {Images, `{}`}, {Blobs, strings.Repeat("layer", 300)}, {Blobs, "config"}} {
		file := fileOf(f[0], f[1])
		x.Files, texts[file.Name] = append(x.Files, file), f[1]
	}
	var out bytes.Buffer
	err := Write(&out, x, key, func(f File) (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(texts[f.Name])), nil })
	if err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// readAll is what somebody who reads a bundle to its end gets to see of it.
func readAll(data []byte, keys ...pki.SigningKey) (string, error) {
	b, err := Open(bytes.NewReader(data), func(string) ([]pki.SigningKey, error) { return keys, nil })
	if err != nil {
		return "", err
	}
	seen := fmt.Sprintln(b.Name, b.Number, b.Made, b.Prune, b.Signer.Comment)
	for {
		f, r, err := b.Next()
		if errors.Is(err, io.EOF) {
			return seen, nil
		}
		if err != nil {
			return "", err
		}
		text, err := io.ReadAll(r)
		if err != nil {
			return "", err
		}
		seen += fmt.Sprintln(f.Name, string(text))
	}
}

// entry is one of an archive, as whoever tampers with it sees it.
type entry struct {
	head tar.Header
	text []byte
}

func take(t *testing.T, data []byte) (all []entry) {
	t.Helper()
	in := tar.NewReader(bytes.NewReader(data))
	for {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return all
		}
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(in)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, entry{*h, text})
	}
}

func put(t *testing.T, all []entry) []byte {
	t.Helper()
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, e := range all {
		if e.head.Size = int64(len(e.text)); e.head.Typeflag != tar.TypeReg {
			e.head.Size = 0
		}
		if err := w.WriteHeader(&e.head); err != nil {
			t.Fatal(err)
		}
		if e.head.Size > 0 {
			if _, err := w.Write(e.text); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// reindexed is a bundle with another index under the old signature.
func reindexed(t *testing.T, all []entry, change func(*Index)) []entry {
	t.Helper()
	var x Index
	if err := json.Unmarshal(all[0].text, &x); err != nil {
		t.Fatal(err)
	}
	change(&x)
	text, err := json.MarshalIndent(x, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	all[0].text = text
	return all
}

// Whatever somebody does to a bundle on its way: it is refused. The entries are 0 the index, 1 its signature, 2 and 3 manifests, 4 and 5 the
// layout, 6 a layer, 7 a description.
func TestTampering(t *testing.T) {
	anna, hers := newKey(t)
	mallory, _ := newKey(t)
	good, other := small(t, anna), small(t, mallory)
	if _, err := readAll(good, hers); err != nil {
		t.Fatal(err)
	}
	type entries = []entry
	index := func(change func(*Index)) func(entries) entries {
		return func(e entries) entries { return reindexed(t, e, change) }
	}
	for name, do := range map[string]func(entries) entries{
		"a manifest says something else": func(e entries) entries { e[2].text = []byte("kind: Secret!\n"); return e },
		"a manifest has one byte more":   func(e entries) entries { e[2].text = append(e[2].text, '\n'); return e },
		"a manifest is empty":            func(e entries) entries { e[2].text = nil; return e },
		"a manifest is gone":             func(e entries) entries { return slices.Delete(e, 2, 3) },
		"a manifest has another name":    func(e entries) entries { e[2].head.Name = Manifests + "new.yaml"; return e },
		"a manifest is listed twice":     func(e entries) entries { return slices.Insert(e, 3, e[2]) },
		"a manifest was added": func(e entries) entries {
			return slices.Insert(e, 3, entry{tar.Header{Name: Manifests + "x.yaml", Typeflag: tar.TypeReg}, []byte("x")})
		},
		"something was added at the end": func(e entries) entries {
			return append(e, entry{tar.Header{Name: "x", Typeflag: tar.TypeReg}, []byte("x")})
		},
		"two manifests have changed places":  func(e entries) entries { e[2], e[3] = e[3], e[2]; return e },
		"two manifests have changed content": func(e entries) entries { e[2].text, e[3].text = e[3].text, e[2].text; return e },
		"a manifest is a link": func(e entries) entries {
			e[2].head.Typeflag, e[2].head.Linkname = tar.TypeSymlink, "/etc/shadow"
			return e
		},
		"a layer has another content":       func(e entries) entries { e[6].text = bytes.ToUpper(e[6].text); return e },
		"a layer is shorter":                func(e entries) entries { e[6].text = e[6].text[1:]; return e },
		"the last file is gone":             func(e entries) entries { return e[:7] },
		"the list of images is another one": func(e entries) entries { e[5].text = []byte("[]"); return e },
		"the number is a greater one":       index(func(x *Index) { x.Number++ }),
		"the name is another one":           index(func(x *Index) { x.Name = "shop" }),
		"it is for another cluster":         index(func(x *Index) { x.Cluster = "abc" }),
		"it prunes no more":                 index(func(x *Index) { x.Prune = false }),
		"a digest fits a changed manifest": func(e entries) entries {
			e[2].text = []byte("kind: Secret!\n")
			return reindexed(t, e, func(x *Index) { x.Files[0] = fileOf(x.Files[0].Name, string(e[2].text)) })
		},
		"a layer is said to be there":     index(func(x *Index) { x.There, x.Files = x.Files[4:5], slices.Delete(x.Files, 4, 5) }),
		"the signature is gone":           func(e entries) entries { return slices.Delete(e, 1, 2) },
		"the signature is empty":          func(e entries) entries { e[1].text = nil; return e },
		"the signature is of another one": func(e entries) entries { e[1].text = take(t, other)[1].text; return e },
		"somebody else has signed it":     func(entries) entries { return take(t, other) },
		"it is signed for something else": func(e entries) entries {
			sign, err := pki.SignSSH(e[0].text, anna, "git")
			if err != nil {
				t.Fatal(err)
			}
			e[1].text = sign
			return e
		},
		"the index comes later": func(e entries) entries { e[0], e[1] = e[1], e[0]; return e },
		"the index is too large": func(e entries) entries {
			e[0].text = append(e[0].text, bytes.Repeat([]byte(" "), maxIndex)...)
			return e
		},
		"the index is not valid JSON":   func(e entries) entries { e[0].text = e[0].text[1:]; return e },
		"the index leads out of it":     index(func(x *Index) { x.Files[0].Name = Manifests + "../../../etc/passwd" }),
		"the index has a file twice":    index(func(x *Index) { x.Files = append(x.Files, x.Files[5]) }),
		"it is of a format of tomorrow": index(func(x *Index) { x.Format = format + 1 }),
		"a delta is not in it": index(func(x *Index) {
			sum := "sha256:" + x.Files[0].SHA256
			x.Deltas = []Delta{{File: Blobs + "gone", Base: sum, Layer: sum, Size: 1}}
		}),
	} {
		if seen, err := readAll(put(t, do(take(t, good))), hers); err == nil {
			t.Errorf("%s: taken, as %s", name, seen)
		} else {
			t.Logf("%s: %v", name, err)
		}
	}
	for name, data := range map[string][]byte{
		"bytes behind its end": append(slices.Clone(good), 'x'), "two in one": slices.Concat(good, good), "packed": []byte("\x1f\x8b\x08\x00"),
		"nothing": nil, "text": []byte(strings.Repeat("kind: Service\n", 100)), "only zeros": make([]byte, 10240),
	} {
		if _, err := readAll(data, hers); err == nil {
			t.Errorf("%s: taken", name)
		}
	}
	if _, err := readAll(append(slices.Clone(good), make([]byte, 8192)...), hers); err != nil {
		t.Errorf("filled up with zeros, as tar does: %v", err)
	}
}

// A stick that is pulled out, or a disk that is full, cuts a bundle anywhere.
func TestCutAnywhere(t *testing.T) {
	anna, hers := newKey(t)
	good := small(t, anna)
	for n := 0; n < len(good); n += 11 {
		if _, err := readAll(good[:n], hers); !errors.Is(err, ErrTruncated) {
			t.Fatalf("cut after %d of %d bytes: %v", n, len(good), err)
		}
	}
}

// A bad card turns bits. What fills the last blocks of files is nobody's.
func TestAnyWrongByte(t *testing.T) {
	anna, hers := newKey(t)
	good := small(t, anna)
	want, _ := readAll(good, hers)
	refused := 0
	for i := 0; i < len(good); i += 11 {
		bad := slices.Clone(good)
		bad[i] ^= 1 << (i % 8)
		if got, err := readAll(bad, hers); err != nil {
			refused++
		} else if got != want {
			t.Fatalf("byte %d: taken, as\n%s", i, got)
		}
	}
	t.Logf("%d of %d refused, the others change nothing", refused, len(good)/11)
}
