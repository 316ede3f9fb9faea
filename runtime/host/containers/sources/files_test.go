package sources

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/runtimespec"
)

// TestFilesAreReplacedAtOnce has a reader that looks at two files again and again while they change.
func TestFilesAreReplacedAtOnce(t *testing.T) {
	at := t.TempDir()
	dir, err := os.OpenRoot(at)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = dir.Close() }()
	who := runtimespec.Owner{UID: os.Getuid(), GID: os.Getgid(), Mode: 0o440}
	version := func(n int) map[string][]byte {
		text := []byte(strings.Repeat(string(rune('a'+n%26)), 1000+n))
		return map[string][]byte{"cert": text, "key": text}
	}
	if err := replaceFiles(dir, version(0), who); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	read := make(chan int)
	go func() {
		n := 0
		defer func() { read <- n }()
		for {
			select {
			case <-ended:
				return
			default:
			}
			now, err := os.Readlink(filepath.Join(at, currentLink))
			cert, missing := os.ReadFile(filepath.Join(at, now, "cert"))
			key, gone := os.ReadFile(filepath.Join(at, now, "key"))
			if then, _ := os.Readlink(filepath.Join(at, currentLink)); then != now {
				continue
			}
			if n++; err != nil || missing != nil || gone != nil || string(cert) != string(key) || len(cert) < 1000 || strings.Trim(string(key), string(key[:1])) != "" {
				t.Errorf("half old, half new: %d and %d bytes, %v %v %v", len(cert), len(key), err, missing, gone)
				return
			}
		}
	}()
	for n := range 2000 {
		if err := replaceFiles(dir, version(n), who); err != nil {
			t.Fatal(err)
		}
		if one, err := os.ReadFile(filepath.Join(at, "cert")); err != nil || len(one) != 1000+n {
			t.Fatalf("%d bytes %v", len(one), err)
		}
	}
	close(ended)
	t.Logf("read %d times", <-read)
	if !hasFiles(dir, version(1999)) || hasFiles(dir, version(1998)) || hasFiles(dir, map[string][]byte{"cert": version(1999)["cert"]}) {
		t.Error("what is there is not known")
	}
	if err := dir.Mkdir("place", 0o755); err != nil { // of another mount
		t.Fatal(err)
	}
	if err := replaceFiles(dir, map[string][]byte{"cert": nil}, who); err != nil {
		t.Fatal(err)
	}
	entries, err := os.ReadDir(at)
	if err != nil || len(entries) != 4 || entries[2].Name() != "cert" || entries[3].Name() != "place" {
		t.Errorf("left: %v %v", entries, err)
	}
	if info, err := os.Stat(filepath.Join(at, "cert")); err != nil || info.Mode().Perm() != 0o440 {
		t.Errorf("%v %v", info, err)
	}
}

func TestSecretsOfATask(t *testing.T) {
	s := Store{Node: "n1", Decrypt: func(host.Source) (map[string][]byte, error) { return nil, errors.New("sealed for another node") }}
	_, err := s.Read(host.Task{}, SecretKey("db"))
	if err == nil || err.Error() != "Secret/db has not reached node n1 yet" {
		t.Error(err)
	}
	_, err = valueOf(map[string][]byte{"b": nil, "a": nil}, SecretKey("db"), "c")
	if !errors.Is(err, errInvalid) || !strings.Contains(err.Error(), `Secret/db has no key "c"; its keys are: a, b`) {
		t.Error(err)
	}
}
