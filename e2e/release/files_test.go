package release

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/bundle"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcd"
	"warren.io/warren/runtime/volumebackup"
)

// What TestUpgradeSingleNode of e2e/network has put into the files.
const (
	passphrase = "correct horse battery"
	password   = "swordfish"
	rows       = "row 1\nrow 2\nrow 3\n"
)

// recorded returns the releases whose folders have a file or directory.
func recorded(t *testing.T, path string) (releases []string) {
	t.Helper()
	found, err := filepath.Glob(filepath.Join("testdata", "*", path))
	must(t, err)
	for _, file := range found {
		releases = append(releases, strings.Split(file, "/")[1])
	}
	if !slices.Contains(releases, meta.LastRelease) {
		t.Fatalf("release %s has no %s; try: hack/released/files", meta.LastRelease, path)
	}
	return releases
}

// forFiles runs a test on the files of each release that has one of them. The first knows no volumes, secrets and bundles.
func forFiles(t *testing.T, name string, test func(t *testing.T, dir string)) {
	for _, release := range recorded(t, "files/"+name) {
		t.Run(release, func(t *testing.T) { test(t, filepath.Join("testdata", release, "files")) })
	}
}

// hasVolume reports whether the service wiki has a volume and a secret in the files of a release.
func hasVolume(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "wiki.volume"))
	return err == nil
}

func unpack(t *testing.T, archive, into string, flags ...string) {
	t.Helper()
	if out, err := exec.Command("tar", append(flags, "-xzf", archive, "-C", into)...).CombinedOutput(); err != nil {
		t.Fatalf("tar: %v %s", err, out)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path ...string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(path...))
	must(t, err)
	return string(data)
}

// find returns the first object of a type.
func find[T meta.Object](t *testing.T, objects []meta.Object) T {
	t.Helper()
	i := slices.IndexFunc(objects, func(o meta.Object) bool { _, ok := o.(T); return ok })
	if i < 0 {
		t.Fatalf("there is no %T among %d objects", *new(T), len(objects))
	}
	return objects[i].(T)
}

// checkWiki checks that the service wiki would keep its task and its volume, and that its secret can be decrypted.
func checkWiki(t *testing.T, dir string, objects []meta.Object, unlockKey func() string) {
	t.Helper()
	service, task := find[*v1.Service](t, objects), find[*v1.Task](t, objects)
	hash := v1.TemplateHash(service)
	if hasVolume(dir) {
		secret := find[*v1.Secret](t, objects)
		hash = v1.TemplateHash(service, v1.DigestOf(secret))
		if node := find[*v1.Volume](t, objects).Status.Node; node != "n1" {
			t.Errorf("the volume is on %q", node)
		}
		_, ring, err := pki.Unseal(find[*v1.Authority](t, objects), strings.TrimSpace(unlockKey()))
		must(t, err)
		values, err := v1.ValuesOf(store.Decrypt(secret, ring))
		if err != nil || string(values["password"]) != password {
			t.Errorf("the password is %q: %v", values["password"], err)
		}
	}
	if hash != task.Spec.TemplateHash {
		t.Errorf("the template has the hash %s, its task %s", hash, task.Spec.TemplateHash)
	}
}

func TestStoredDataDirectory(t *testing.T) {
	forFiles(t, "data.tar.gz", func(t *testing.T, dir string) {
		data := t.TempDir()
		unpack(t, filepath.Join(dir, "data.tar.gz"), data, "--no-same-owner")
		id, err := membership.ReadIdentity(data)
		must(t, err)
		config := etcd.Config{DataDir: filepath.Join(data, "etcd"), Name: id.Name, Kinds: v1.Kinds, Log: logr.Discard()}
		server, err := etcd.Start(t.Context(), config)
		must(t, err)
		defer func() { must(t, server.Close()) }()
		var objects []meta.Object
		must(t, server.Leadership.Lead(t.Context(), func(ctx context.Context, migrated store.Store) (err error) {
			objects, _, err = migrated.List(ctx)
			return err
		}))
		if cluster := find[*v1.Cluster](t, objects).Spec.ID; id.Name != "n1" || id.Cluster != cluster {
			t.Errorf("the node is %+v, its store is of cluster %s", id, cluster)
		}
		checkWiki(t, dir, objects, func() string { return readFile(t, data, "keys", "unlock.key") })
	})
}

// openBackup returns the backup of the cluster among the files of a release, and its objects.
func openBackup(t *testing.T, dir string) (*backup.Backup, []meta.Object) {
	t.Helper()
	b, err := backup.Open(filepath.Join(dir, "cluster.backup"), passphrase)
	must(t, err)
	objects, err := b.Decode(v1.Kinds)
	must(t, err)
	return b, objects
}

func TestStoredBackup(t *testing.T) {
	forFiles(t, "cluster.backup", func(t *testing.T, dir string) {
		b, objects := openBackup(t, dir)
		checkWiki(t, dir, objects, func() string {
			i := slices.IndexFunc(b.Files, func(f backup.File) bool { return f.Name == "unlock.key" })
			if i < 0 {
				t.Fatal("it has no unlock key")
			}
			return string(b.Files[i].Data)
		})
	})
}

func TestStoredVolumeBackup(t *testing.T) {
	forFiles(t, "wiki.volume", func(t *testing.T, dir string) {
		r, err := volumebackup.Open(strings.NewReader(readFile(t, dir, "wiki.volume")), passphrase)
		must(t, err)
		if os.Geteuid() != 0 { // a restore gives files to their owners
			if totals, err := r.Verify(t.Context()); err != nil || totals.Bytes != int64(len(rows)) {
				t.Errorf("it has %+v: %v", totals, err)
			}
			return
		}
		into := t.TempDir()
		must(t, r.Restore(t.Context(), into, &volumebackup.RestoreProgress{}, func() error { return nil }))
		if got := readFile(t, into, "rows"); r.About.Volume != "wiki" || got != rows {
			t.Errorf("%+v has %q", r.About, got)
		}
	})
}

func TestStoredBundle(t *testing.T) {
	forFiles(t, "site.bundle", func(t *testing.T, dir string) {
		signers := func(string) ([]pki.SigningKey, error) { return pki.ParseSigningKeys(readFile(t, dir, "signer.pub")) }
		b, err := bundle.Open(strings.NewReader(readFile(t, dir, "site.bundle")), signers)
		must(t, err)
		var texts []manifest.Text
		for f, content, err := b.Next(); !errors.Is(err, io.EOF); f, content, err = b.Next() {
			must(t, err)
			data, err := io.ReadAll(content)
			must(t, err)
			if f.IsManifest() {
				texts = append(texts, manifest.Text{Name: f.Name, Data: data})
			}
		}
		docs, err := manifest.Reader{}.Parse(texts...)
		must(t, err)
		if b.Name != "site" || len(docs) != 1 || docs[0].Object.Key() != (meta.Key{Kind: "Service", Name: "copy"}) {
			t.Errorf("bundle %s has %v", b.Name, docs)
		}
	})
}
