package compose_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest"
)

func put(t *testing.T, name string, mode fs.FileMode, data []byte) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, data, mode), os.Chmod(name, mode)); err != nil {
		t.Fatal(err)
	}
}

func tryProject(t *testing.T, text string) (*compose.Project, error) {
	t.Helper()
	return compose.Load(t.Context(), []manifest.Text{{Name: "compose.yaml", Data: []byte(text)}}, compose.Options{Name: "p"})
}

func project(t *testing.T, text string) *compose.Project {
	t.Helper()
	p, err := tryProject(t, text)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// named returns an object of a project, or nil.
func named[R any](p *compose.Project, name string) *R {
	for _, o := range p.Objects {
		if r, ok := any(o).(*R); ok && o.Key().Name == name {
			return r
		}
	}
	return nil
}

// listing returns the modes and names in the archive of a Secret.
func listing(t *testing.T, p *compose.Project, secret string) (all []string) {
	t.Helper()
	plain, err := gzip.NewReader(bytes.NewReader(named[v1.Secret](p, secret).Spec.Data.Values["files.tar.gz"]))
	if err != nil {
		t.Fatal(err)
	}
	in := tar.NewReader(plain)
	for h, err := in.Next(); err == nil; h, err = in.Next() {
		all = append(all, strings.TrimSpace(fmt.Sprintf("%o %s %s", h.Mode, h.Name, h.Linkname)))
	}
	return all
}

func TestKeyInDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	put(t, "certs/server.key", 0o600, []byte("key"))
	put(t, "certs/server.crt", 0o644, []byte("certificate"))
	p := project(t, "services: {web: {image: a, volumes: ['./certs:/certs:ro']}}")
	if slices.ContainsFunc(p.Objects, func(o meta.Object) bool { return o.Key().Kind == v1.ConfigKind.Name }) {
		t.Errorf("there is a Config: %v", p.Objects)
	}
	if got := listing(t, p, "p-dir-certs"); !slices.Equal(got[1:], []string{"644 server.crt", "600 server.key"}) {
		t.Errorf("the archive has %q", got)
	}
}

func TestWrittenDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	put(t, "data/empty/.gitkeep", 0o644, nil)
	put(t, "data/.git/HEAD", 0o644, nil)
	put(t, "data/run me", 0o750, nil)
	if err := errors.Join(os.Symlink("/only/in/the/image", "data/link"), os.Chmod("data", 0o755), os.Chmod("data/empty", 0o700)); err != nil {
		t.Fatal(err)
	}
	const text = "services: {reader: {image: a, volumes: ['./data:/in:ro']}, writer: {image: a, volumes: ['./data:/out']}}"
	p := project(t, text)
	if got := listing(t, p, "p-dir-data"); !slices.Equal(got, []string{"755 ./", "700 empty/", "755 link /only/in/the/image", "750 run me"}) {
		t.Errorf("the archive has %q", got)
	}
	for name, readOnly := range map[string]bool{"p-reader": true, "p-writer": false} {
		if m := named[v1.Service](p, name).Spec.Mounts[0]; m.Volume != "p-dir-data" || m.Seed.Secret != "p-dir-data" || m.ReadOnly != readOnly {
			t.Errorf("%s mounts %+v", name, m)
		}
	}
	if err := os.Chtimes("data/run me", time.Time{}, time.Unix(1e9, 0)); err != nil {
		t.Fatal(err)
	}
	before, _ := manifest.YAML(p.Objects...)
	if after, _ := manifest.YAML(project(t, text).Objects...); !bytes.Equal(before, after) {
		t.Error("the time of a file changes the objects")
	}
}

func TestSharedTmpfs(t *testing.T) {
	p := project(t, "services: {a: &s {image: a, volumes: ['run:/run:nocopy']}, b: *s}\n"+
		"volumes: {run: {driver_opts: {type: tmpfs, device: tmpfs}}}")
	m := named[v1.Service](p, "p-b").Spec.Mounts[0]
	if m.Volume != "p-run" || !slices.Equal(listing(t, p, m.Seed.Secret), []string{"1777 ./"}) {
		t.Errorf("%+v", m)
	}
}

func TestLargeFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	noise := make([]byte, v1.MaxData)
	rand.Read(noise)
	put(t, "noise/file", 0o644, noise)
	put(t, "zeros/file", 0o644, make([]byte, v1.MaxArchiveBytes+1))
	put(t, "access.log", 0o644, bytes.Repeat([]byte("GET /\n"), v1.MaxData))
	for _, mount := range []string{"./noise:/a", "./noise:/a:ro", "./noise/file:/a:ro", "./zeros:/a"} {
		_, err := tryProject(t, "services: {web: {image: a, volumes: ['"+mount+"']}}")
		if err == nil || !strings.Contains(err.Error(), "may have 512Ki when compressed, and else 32Mi") {
			t.Errorf("%s: %v", mount, err)
		}
	}
	p := project(t, "services: {web: {image: a, volumes: ['./access.log:/a:ro']}}")
	if m := named[v1.Service](p, "p-web").Spec.Mounts[0]; !slices.Equal(listing(t, p, m.Secret), []string{"644 " + m.Extract}) {
		t.Errorf("%+v", m)
	}
}

func TestPasswordWithComma(t *testing.T) {
	const text = "services: {web: {image: a, volumes: ['nas:/s']}}\nvolumes: {nas: {driver_opts: {type: cifs, device: //nas/s, o: '%s'}}}"
	for options, want := range map[string]string{
		"username=u,password=a,,b,vers=3.0": "a,b", "vers=3.0,username=u,password=a,,,,b,,": "a,,b,", "username=u,pass=a,,,vers=3.0": "a,",
	} {
		p := project(t, fmt.Sprintf(text, options))
		got := named[v1.Secret](p, "p-nas").Spec.StringData.Values["password"]
		if got != want || named[v1.Volume](p, "p-nas").Spec.Options != "vers=3.0" {
			t.Errorf("%s: the password is %q, the volume %+v", options, got, named[v1.Volume](p, "p-nas").Spec)
		}
	}
	_, err := tryProject(t, fmt.Sprintf(text, "username=u,password=a,canary,vers=3.0"))
	if err == nil || !strings.Contains(err.Error(), "twice") || strings.Contains(err.Error(), "canary") {
		t.Errorf("a single comma: %v", err)
	}
}

func TestLongNames(t *testing.T) {
	const text = "name: %s\nservices: {db: {image: a, volumes: ['a_volume_of_rows:/v']}}\nvolumes: {a_volume_of_rows: }"
	load := func(length int) error {
		data := fmt.Appendf(nil, text, strings.Repeat("p", length))
		_, err := compose.Load(t.Context(), []manifest.Text{{Name: "stdin", Data: data}}, compose.Options{})
		return err
	}
	if err := load(60); err != nil {
		t.Error(err)
	}
	if err := load(61); err == nil || !strings.Contains(err.Error(), "may have 62 characters") {
		t.Errorf("names that are too long for DNS: %v", err)
	}
}

// The volume of the first replica is part of the project at any scale. Otherwise a set that prunes volumes would delete it.
func TestAnonymousVolumeAtAnyScale(t *testing.T) {
	for replicas := range 3 {
		p := project(t, fmt.Sprintf("services: {web: {image: a, scale: %d, volumes: [/cache]}}", replicas))
		if v := named[v1.Volume](p, "p-web-cache"); v == nil || v.Spec.Access == v1.ManyWriters {
			t.Errorf("%d replicas: %+v", replicas, v)
		}
	}
}
