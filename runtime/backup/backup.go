// Package backup reads and writes backups of a cluster: all resources at one revision, with their UIDs and revisions, the cluster's keys,
// and where and when the backup was made. The text has one JSON value a line: the header, the keys, the resources, and an end that counts
// them. Files are encrypted with a passphrase.
package backup

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/migrations"
)

// Format is the format that is written. Others are refused.
const Format = 1

// Limits for reading.
const (
	maxLine  = 8 << 20
	maxFiles = 64
	maxFile  = 64 << 10
)

// Header describes a backup.
type Header struct {
	Format   int            `json:"format"`
	Warren   string         `json:"warren"` // version
	Created  time.Time      `json:"created"`
	Cluster  string         `json:"cluster"` // ID
	Node     string         `json:"node"`    // that made the backup
	Revision store.Revision `json:"revision"`
	// Version is the oldest release that may restore the backup, or "" for any. Write sets it.
	Version string `json:"version,omitempty"`
}

// File is one of the cluster's keys.
type File struct {
	Name string `json:"file"`
	Data []byte `json:"data"`
}

// Backup is a whole backup.
type Backup struct {
	Header
	Files   []File
	Objects []store.RawObject
}

// line is any line except the first.
type line struct {
	Name string `json:"file,omitempty"`
	Data []byte `json:"data,omitempty"`
	forms
	End *end `json:"end,omitempty"`
}

type end struct {
	Files   int `json:"files"`
	Objects int `json:"objects"`
}

// Write writes the text.
func (b *Backup) Write(w io.Writer) error {
	buffered := bufio.NewWriter(w)
	out := json.NewEncoder(buffered)
	out.SetEscapeHTML(false)
	header := b.Header
	header.Version = migrations.Version // the forms below are those of this release, whichever has made the backup
	err := out.Encode(header)
	for _, f := range b.Files {
		err = errors.Join(err, out.Encode(line{Name: f.Name, Data: f.Data}))
	}
	for _, o := range b.Objects {
		err = errors.Join(err, out.Encode(line{forms: formsOf(o)}))
	}
	err = errors.Join(err, out.Encode(line{End: &end{len(b.Files), len(b.Objects)}}), buffered.Flush())
	if err != nil {
		return fmt.Errorf("write backup: %w", err)
	}
	return nil
}

// Read reads the text. It fails if the end is missing.
func Read(r io.Reader) (*Backup, error) {
	lines := bufio.NewScanner(r)
	lines.Buffer(make([]byte, 0, 64<<10), maxLine)
	b := &Backup{}
	if !lines.Scan() {
		return nil, fmt.Errorf("read backup: %w", errors.Join(lines.Err(), errEmpty))
	}
	if err := json.Unmarshal(lines.Bytes(), &b.Header); err != nil {
		return nil, fmt.Errorf("read backup: header: %w", err)
	}
	if b.Format != Format {
		return nil, fmt.Errorf("read backup: it has format %d, but this version of warren reads format %d; use warren %s", b.Format, Format, b.Warren)
	}
	if err := migrations.Check(b.Version); err != nil {
		return nil, fmt.Errorf("read backup: %w", err)
	}
	ended := false
	for lines.Scan() {
		if ended {
			return nil, errors.New("read backup: unexpected data after its end")
		}
		var err error
		if ended, err = b.readLine(lines.Bytes()); err != nil {
			return nil, fmt.Errorf("read backup: %w", err)
		}
	}
	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("read backup: %w", err)
	}
	if !ended {
		return nil, errors.New("read backup: its end is missing")
	}
	return b, nil
}

var errEmpty = errors.New("it is empty")

// readLine reads one line. ended reports whether it was the last one.
func (b *Backup) readLine(text []byte) (ended bool, err error) {
	var l line
	if err := json.Unmarshal(text, &l); err != nil {
		return false, err
	}
	switch {
	case l.End != nil:
		if *l.End != (end{len(b.Files), len(b.Objects)}) {
			return false, fmt.Errorf("it has %d keys and %d resources, but its trailer lists %d and %d", len(b.Files), len(b.Objects), l.End.Files, l.End.Objects)
		}
		return true, nil
	case l.Object != nil:
		var head struct {
			Kind     string
			Metadata struct{ Name string }
		}
		if err := json.Unmarshal(l.Object, &head); err != nil {
			return false, err
		}
		key := meta.Key{Kind: head.Kind, Name: head.Metadata.Name}
		b.Objects = append(b.Objects, store.RawObject{Key: key, JSON: l.fullest(b.Version)})
		return false, nil
	case !IsKeyFile(l.Name) || len(l.Data) > maxFile || len(b.Files) == maxFiles:
		return false, fmt.Errorf("%.80q with %d bytes is not a cluster key", l.Name, len(l.Data))
	}
	b.Files = append(b.Files, File{l.Name, l.Data})
	return false, nil
}

var keyName = regexp.MustCompile(`^((ca|admin)\.(crt|key)|ca\.sealed|unlock\.key)$`)

// IsKeyFile reports whether backups contain a file of the directory of keys: those of the cluster, not those of a node.
func IsKeyFile(name string) bool { return keyName.MatchString(name) }

// Decode decodes all resources strictly, checks that they make a cluster, and gives them today's shape.
func (b *Backup) Decode(kinds meta.Kinds) ([]meta.Object, error) {
	var (
		out  []meta.Object
		all  error
		seen = map[meta.Key]bool{}
	)
	for _, p := range b.Objects {
		o, err := decode(kinds, p)
		if err == nil {
			err = b.check(o, seen)
		}
		if err != nil {
			all = errors.Join(all, fmt.Errorf("%s: %w", p.Key, err))
			continue
		}
		out = append(out, o)
	}
	if all == nil && !seen[meta.Key{Kind: "Cluster", Name: v1.ClusterName}] {
		all = errors.New("it has no Cluster")
	}
	if all != nil && meta.IsOlder(meta.Release, b.Warren) {
		all = fmt.Errorf("%w\ntry: warren %s, which has made it", all, b.Warren)
	}
	if all != nil {
		return nil, fmt.Errorf("read backup: %w", all)
	}
	return migrations.All.Store(out), nil
}

// decode refuses unknown fields, which would be lost.
func decode(kinds meta.Kinds, p store.RawObject) (meta.Object, error) {
	k, ok := kinds.ByName(p.Key.Kind)
	if !ok {
		return nil, errors.New("its kind is unknown to this version of warren")
	}
	o, in := k.New(), json.NewDecoder(bytes.NewReader(p.JSON))
	in.DisallowUnknownFields()
	if err := in.Decode(o); err != nil {
		return nil, err
	}
	if o.Key() != p.Key || p.Key.Name == "" {
		return nil, errors.New("it has no name")
	}
	return o, nil
}

func (b *Backup) check(o meta.Object, seen map[meta.Key]bool) error {
	m := o.Meta()
	cluster, is := o.(*v1.Cluster)
	switch {
	case seen[o.Key()]:
		return errors.New("is listed twice")
	case m.UID <= 0 || m.Revision < m.UID || m.Revision > b.Revision:
		return fmt.Errorf("uid %d and revision %d are not valid in a backup at revision %d", m.UID, m.Revision, b.Revision)
	case is && cluster.Spec.ID != b.Cluster:
		return fmt.Errorf("belongs to cluster %s, but the backup belongs to %s", cluster.Spec.ID, b.Cluster)
	}
	seen[o.Key()] = true
	return nil
}
