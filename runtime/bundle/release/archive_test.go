package release

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"
)

func TestSigningLaterGivesTheSameFile(t *testing.T) {
	r, err := read(bytes.NewReader(archiveOf(t, newRelease(t, script))))
	must(t, err)
	if r.Signed() || r.Version != version || r.Image != "warren.io/release:0.2.3_abc" {
		t.Errorf("signed = %v, version = %s, image = %s", r.Signed(), r.Version, r.Image)
	}
	must(t, errors.Join(r.Sign(owner), r.Sign(owner)))
	if !bytes.Equal(archiveOf(t, r), archiveOf(t, newRelease(t, script, owner))) {
		t.Error("the files differ")
	}
}

func TestSigningKeepsLaterFields(t *testing.T) {
	r := newRelease(t, script)
	e := &r.Variants[runtime.GOARCH].Envelope
	e.Text = `{"later": true, ` + e.Text[1:]
	must(t, r.Sign(owner))
	must(t, newNode(t, r).fetch(t))
	if !strings.Contains(e.Text, "later") {
		t.Errorf("statement = %s", e.Text)
	}
}

func TestOnlyConsistentReleasesAreSigned(t *testing.T) {
	r := newRelease(t, script)
	other := r.Variants[otherArch]
	other.Layer = r.Variants[runtime.GOARCH].Layer
	if err := r.Sign(owner); !errors.Is(err, ErrDamaged) {
		t.Errorf("with another program: error = %v", err)
	}
	other.Envelope.Text = strings.Replace(other.Envelope.Text, version, "9.9", 1)
	if _, err := read(bytes.NewReader(archiveOf(t, r))); !errors.Is(err, ErrDamaged) {
		t.Errorf("with two versions: error = %v", err)
	}
}

func TestRandomDamageToAFile(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	intact := archiveOf(t, newRelease(t, script, owner))
	for i := range 1000 {
		data := bytes.Clone(intact)
		if at := random.IntN(len(data)); i%4 == 0 {
			data = data[:at]
		} else {
			data[at] ^= 1 << random.IntN(8)
		}
		r, err := read(bytes.NewReader(data))
		if err == nil && !bytes.Equal(archiveOf(t, r), intact) {
			t.Fatalf("round %d: read another release", i)
		}
		if err != nil && !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrNotRelease) {
			t.Fatalf("round %d: error = %v", i, err)
		}
	}
}
