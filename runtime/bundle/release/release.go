package release

import (
	"bytes"
	"encoding/json"
	"fmt"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/opencontainers/go-digest"
	"golang.org/x/crypto/ssh"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/pki"
)

// Release is a whole release in memory. Nodes need only a part of one, and use a Fetcher.
type Release struct {
	Build
	Image    string              // its name
	Digest   string              // of the image as it was last read or written
	Variants map[string]*Variant // by architecture
}

// Variant is the part of a release for one architecture.
type Variant struct {
	Envelope Envelope
	Layer    Layer
}

// New returns a release without programs.
func New(version string, built time.Time) (*Release, error) {
	if err := checkVersion(version); err != nil {
		return nil, err
	}
	build := Build{Version: version, Built: built.UTC().Truncate(time.Second)}
	return &Release{Build: build, Image: v1.ReleaseImage(version), Variants: map[string]*Variant{}}, nil
}

// Add adds the program for an architecture, unsigned. All levels but the fastest mean the best compression.
func (r *Release) Add(arch string, program []byte, level zstd.EncoderLevel) error {
	if r.Variants[arch] != nil {
		return fmt.Errorf("the release has a program for %s already", arch)
	}
	text, err := json.Marshal(Statement{
		Build: r.Build, Arch: arch, RollbackTo: meta.LastRelease,
		Size: int64(len(program)), SHA256: digest.FromBytes(program).Encoded(),
	})
	if err != nil {
		return err
	}
	v := &Variant{Envelope: Envelope{Text: string(text)}}
	if _, err := v.Envelope.Statement(); err != nil {
		return err
	}
	if v.Layer, err = packLayer(program, level); err != nil {
		return err
	}
	r.Variants[arch] = v
	return nil
}

// Arches returns the architectures, sorted.
func (r *Release) Arches() []string { return meta.SortedKeys(r.Variants) }

// Signed reports whether each program has a signature, valid or not.
func (r *Release) Signed() bool {
	for _, v := range r.Variants {
		if len(v.Envelope.Signatures) == 0 {
			return false
		}
	}
	return true
}

// Sign checks the programs against their statements, and signs these. Other signatures stay.
func (r *Release) Sign(key ssh.Signer) error {
	for _, arch := range r.Arches() {
		v := r.Variants[arch]
		if err := v.check(); err != nil {
			return err
		}
		if err := v.Envelope.sign(key); err != nil {
			return err
		}
	}
	return nil
}

// Verify checks all programs as nodes with these keys would, and returns their signers by architecture.
func (r *Release) Verify(keys []pki.SigningKey) (map[string]pki.SigningKey, error) {
	signers := map[string]pki.SigningKey{}
	for _, arch := range r.Arches() {
		v := r.Variants[arch]
		key, err := v.Envelope.signer(keys)
		if err != nil {
			return nil, err
		}
		if err := v.check(); err != nil {
			return nil, err
		}
		signers[arch] = key
	}
	return signers, nil
}

func (v *Variant) check() error {
	s, err := v.Envelope.Statement()
	if err != nil {
		return err
	}
	return s.checkLayer(bytes.NewReader(v.Layer.Data))
}
