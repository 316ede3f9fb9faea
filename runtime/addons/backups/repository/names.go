package repository

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"net/url"
	"strings"
)

const (
	topFolder   = "warren-1/" // with the version of the format
	rootsFolder = "roots/"
	packsFolder = "packs/"
	// receiptsFolder is apart from the roots, so that no writer has to list it.
	receiptsFolder = "pruned/"

	manifestSuffix = ".backup"
	markerSuffix   = ".upload"
	damageSuffix   = ".damaged"
	holdSuffix     = ".hold"
)

// Prefix returns the folder that has all objects of the series, with a slash at its end.
func (s Series) Prefix() string {
	return s.ClusterPrefix() + escape(string(s.Kind)) + "." + escape(s.Name) + "/"
}

// ClusterPrefix returns the folder that has all series of the cluster.
func (s Series) ClusterPrefix() string { return topFolder + escape(s.Cluster) + "/" }

// commonPrefix returns the deepest folder that has all series that match s.
func (s Series) commonPrefix() string {
	switch {
	case s.Cluster == "":
		return topFolder
	case s.Kind == "" || s.Name == "":
		return s.ClusterPrefix()
	}
	return s.Prefix()
}

func (s Series) matches(o Series) bool {
	return o == Series{cmp.Or(s.Cluster, o.Cluster), cmp.Or(s.Kind, o.Kind), cmp.Or(s.Name, o.Name)}
}

func (s Series) root(name fmt.Stringer, suffix string) string {
	return s.Prefix() + rootsFolder + name.String() + suffix
}

func (s Series) pack(p pack) string { return s.Prefix() + packsFolder + p.String() }

// seriesOf returns the series that an object belongs to.
func seriesOf(object string) (Series, bool) {
	parts := strings.Split(object, "/")
	if len(parts) != 5 {
		return Series{}, false
	}
	kind, name, _ := strings.Cut(parts[2], ".")
	s := Series{unescape(parts[1]), Kind(unescape(kind)), unescape(name)}
	return s, strings.HasPrefix(object, s.Prefix())
}

func escape(name string) string {
	var out []byte
	for _, c := range []byte(name) {
		if strings.IndexByte("abcdefghijklmnopqrstuvwxyz0123456789-", c) >= 0 {
			out = append(out, c)
		} else {
			out = fmt.Appendf(out, "_%02x", c)
		}
	}
	return string(out)
}

// unescape returns "" for an invalid name.
func unescape(name string) string {
	plain, _ := url.PathUnescape(strings.ReplaceAll(name, "_", "%"))
	return plain
}

func randomID() uint64 {
	var b [8]byte
	rand.Read(b[:]) // never fails
	return binary.BigEndian.Uint64(b[:])
}

// upload names one attempt at a backup: its marker, its packs and, if it succeeds, its manifest.
type upload struct {
	sequence uint64
	id       uint64
	key      keyID
}

func (u upload) String() string { return fmt.Sprintf("%d-%016x-%08x", u.sequence, u.id, u.key) }

func (u upload) compare(o upload) int {
	return cmp.Or(cmp.Compare(u.sequence, o.sequence), cmp.Compare(u.id, o.id))
}

func parseUpload(name string) (u upload, ok bool) {
	_, err := fmt.Sscanf(name, "%d-%x-%x", &u.sequence, &u.id, &u.key)
	return u, err == nil && u.String() == name
}

// packID is random, and never 0.
type packID uint64

// pack is the name of a pack. It has the size, so a listing shows whether the pack is complete.
type pack struct {
	upload upload
	id     packID
	blocks uint32
	size   uint32
}

func (p pack) String() string { return fmt.Sprintf("%s.%016x-%d-%d", p.upload, p.id, p.blocks, p.size) }

func (p pack) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

func (p *pack) UnmarshalText(text []byte) error {
	first, rest, _ := strings.Cut(string(text), ".")
	p.upload, _ = parseUpload(first)
	_, err := fmt.Sscanf(rest, "%x-%d-%d", &p.id, &p.blocks, &p.size)
	if err != nil || p.String() != string(text) {
		return errFormat
	}
	if p.size > maxPackSize || p.indexOffset() <= 0 {
		return errFormat
	}
	return nil
}
