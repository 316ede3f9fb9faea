package compose_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest"
)

// encryptedTree takes the files that end in .enc for encrypted.
type encryptedTree struct{ compose.LocalTree }

func (encryptedTree) Stat(name string) (fs.FileInfo, error) {
	info, err := os.Stat(name)
	if err == nil && filepath.Ext(name) == ".enc" {
		info = compose.Decrypted{FileInfo: info, Length: info.Size()}
	}
	return info, err
}

func TestWritableBinds(t *testing.T) {
	t.Chdir(t.TempDir())
	put(t, "flat/a", 0o644, nil)
	put(t, "private/key", 0o600, nil)
	put(t, "sealed/deep/key.enc", 0o644, nil)
	for bind, want := range map[string]bool{
		"./flat/a:/a": true, "./private/key:/a": true, "./flat/a:/a:ro": false, "./sealed/deep/key.enc:/a": false,
	} {
		file := manifest.Text{Name: "compose.yaml", Data: []byte("services: {a: {image: a, volumes: ['" + bind + "']}}")}
		p, err := compose.Load(t.Context(), []manifest.Text{file}, compose.Options{Name: "p", Tree: encryptedTree{}})
		if err != nil {
			t.Fatal(err)
		}
		if m := named[v1.Service](p, "p-a").Spec.Mounts[0]; m.Writable != want {
			t.Errorf("%s: %+v", bind, m)
		}
	}
}

func TestSecretsAreNeverWritable(t *testing.T) {
	t.Chdir(t.TempDir())
	put(t, "key", 0o600, nil)
	p := project(t, "services: {a: {image: a, secrets: [{source: key, mode: 0600}]}}\nsecrets: {key: {file: ./key}}")
	if m := named[v1.Service](p, "p-a").Spec.Mounts[0]; m.Writable {
		t.Errorf("%+v", m)
	}
}

func TestMissingFileWithNobodyThere(t *testing.T) {
	t.Chdir(t.TempDir())
	for bind, isRefused := range map[string]bool{"./a.conf:/etc/a.conf": true, "./dnsmasq.d:/etc/dnsmasq.d": false} {
		file := manifest.Text{Name: "compose.yaml", Data: []byte("services: {a: {image: a, volumes: ['" + bind + "']}}")}
		_, err := compose.Load(t.Context(), []manifest.Text{file}, compose.Options{Name: "p", Strict: true})
		if (err != nil) != isRefused {
			t.Errorf("%s: %v", bind, err)
		}
	}
}

func TestWritableBindStartsFirst(t *testing.T) {
	t.Chdir(t.TempDir())
	put(t, "a", 0o644, nil)
	p := project(t, "services: {a: {image: a, volumes: ['./a:/a'], deploy: {update_config: {order: start-first}}}}")
	if order := named[v1.Service](p, "p-a").Spec.Update.Order; order != v1.StartFirst {
		t.Errorf("the order is %q", order)
	}
}

func TestMissingPathIsDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	p := project(t, "services: {a: {image: a, volumes: ['./dnsmasq.d:/etc/dnsmasq.d', './.ssh:/root/.ssh']}}")
	for _, m := range named[v1.Service](p, "p-a").Spec.Mounts {
		if m.Volume == "" {
			t.Errorf("%+v", m)
		}
	}
}
