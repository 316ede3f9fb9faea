package server

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
)

// shelf keeps one backup in memory, perhaps only its beginning.
type shelf struct{ data []byte }

func (s *shelf) SaveVolume(_ context.Context, w host.SaveVolumeRequest, emit func(host.BackupChunk) error) error {
	if w.Data == "none-1" {
		return host.ErrNoFile
	}
	return errors.Join(emit(host.BackupChunk{Snapshot: "s1"}), emit(host.BackupChunk{Data: s.data[w.First:]}), emit(host.BackupChunk{File: "/b", Written: 5}))
}

func (s *shelf) PutBackup(_ context.Context, p host.PutBackupRequest, from func(uint32) (io.ReadCloser, error)) (string, error) {
	r, err := from(uint32(len(s.data)))
	if err != nil {
		return "", err
	}
	rest, err := io.ReadAll(r)
	if err != nil {
		return "", err
	}
	s.data = append(s.data, rest...)
	return p.Data, nil
}

func (s *shelf) ReadBackup(_ context.Context, _ string, at int64, to io.Writer) error {
	_, err := to.Write(s.data[at:])
	return err
}

func TestVolumeBackups(t *testing.T) {
	leaks(t)
	big := bytes.Repeat([]byte("0123456789"), 300_000)
	there := &shelf{data: bytes.Clone(big[:1000])}
	s := serve(t, func(c *Config) { c.Hosts = fake.API{VolumeBackups: there} }).dial(t)
	put := func(end error) (string, error) {
		return s.Host.PutBackup(t.Context(), host.PutBackupRequest{Data: "db-17"}, func(next uint32) (io.ReadCloser, error) {
			return io.NopCloser(io.MultiReader(bytes.NewReader(big[next:]), ends{end})), nil
		})
	}
	if _, err := put(io.ErrClosedPipe); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("a reader that fails: %v", err)
	}
	if where, err := put(io.EOF); where != "db-17" || err != nil || !bytes.Equal(there.data, big) {
		t.Errorf("%q %v, %d bytes", where, err, len(there.data))
	}
	var got bytes.Buffer
	last := host.BackupChunk{}
	err := s.Host.SaveVolume(t.Context(), host.SaveVolumeRequest{Data: "db-17", First: 3}, func(p host.BackupChunk) error {
		last = p
		got.Write(p.Data)
		return nil
	})
	if err != nil || !bytes.Equal(got.Bytes(), big[3:]) || last.File != "/b" || last.Written != 5 {
		t.Errorf("%v, %d bytes, %+v", err, got.Len(), last)
	}
	if err := s.Host.SaveVolume(t.Context(), host.SaveVolumeRequest{Data: "none-1"}, nil); !errors.Is(err, host.ErrNoFile) {
		t.Errorf("no snapshot: %v", err)
	}
	if got.Reset(); s.Host.ReadBackup(t.Context(), "/b", 7, &got) != nil || !bytes.Equal(got.Bytes(), big[7:]) {
		t.Errorf("%d bytes read", got.Len())
	}
}

type ends struct{ error }

func (e ends) Read([]byte) (int, error) { return 0, e.error }

// A worker may store backups of its own volumes on other nodes, and nothing else.
func TestWorkersPutTheirOwnBackups(t *testing.T) {
	c := newCluster(t, func(c *Config) {
		c.Hosts = fake.API{VolumeBackups: &shelf{}}
		for _, node := range []string{"w1", "w2"} {
			v := meta.New[v1.Volume]("of-" + node)
			v.Status.Node = node
			commit(t, c.Store, put(v))
		}
	})
	id := func(name string) string {
		o, err := c.store.Get(t.Context(), meta.Key{Kind: "Volume", Name: name})
		if err != nil {
			t.Fatal(err)
		}
		return v1.DataID(name, o.Meta().UID)
	}
	for _, x := range []struct {
		host.PutBackupRequest
		may bool
	}{
		{host.PutBackupRequest{Data: id("of-w1")}, true},
		{host.PutBackupRequest{Data: id("of-w2")}, false},
		{host.PutBackupRequest{Data: "of-w1-999"}, false},
		{host.PutBackupRequest{Data: "none-1"}, false},
		{host.PutBackupRequest{Data: id("of-w1"), Key: []byte("k")}, false},
		{host.PutBackupRequest{Data: id("of-w1"), Directory: "/srv"}, false},
	} {
		_, err := c.worker.Host.PutBackup(t.Context(), x.PutBackupRequest, func(uint32) (io.ReadCloser, error) { return io.NopCloser(strings.NewReader("x")), nil })
		if x.may && err != nil || !x.may && !errors.Is(err, store.ErrForbidden) {
			t.Errorf("%+v: %v", x.PutBackupRequest, err)
		}
	}
}
