package embedded

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/klauspost/compress/zstd"
)

func pack(t *testing.T, content map[string]string) fstest.MapFS {
	t.Helper()
	files := fstest.MapFS{}
	manifest := map[string]asset{}
	for name, text := range content {
		var b bytes.Buffer
		w, _ := zstd.NewWriter(&b)
		_, _ = w.Write([]byte(text))
		_ = w.Close()
		sum := sha256.Sum256([]byte(text))
		manifest[name] = asset{hex.EncodeToString(sum[:]), int64(len(text))}
		files["assets/"+name+".zst"] = &fstest.MapFile{Data: b.Bytes()}
	}
	data, _ := json.Marshal(manifest)
	files["assets/manifest.json"] = &fstest.MapFile{Data: data}
	return files
}

func TestUnpack(t *testing.T) {
	bin := filepath.Join(t.TempDir(), "bin")
	one := pack(t, map[string]string{"shim": "shim one", "runc": "runc one", "init": "init"})
	p, err := UnpackPrograms(one, bin, false)
	if err != nil {
		t.Fatal(err)
	}
	if data, err := os.ReadFile(p.Shim); string(data) != "shim one" || err != nil {
		t.Errorf("%s %v", data, err)
	}
	if info, err := os.Stat(p.Runc); err != nil || info.Mode().Perm() != 0o755 {
		t.Errorf("%v %v", info, err)
	}
	before, _ := os.Stat(p.Shim)
	if q, err := UnpackPrograms(one, bin, false); err != nil || q != p {
		t.Errorf("again: %+v %v", q, err)
	}
	if after, _ := os.Stat(p.Shim); !os.SameFile(before, after) {
		t.Error("unpacked twice")
	}
	if err := os.WriteFile(p.Runc, []byte("cut"), 0o755); err != nil {
		t.Fatal(err)
	}
	if q, err := UnpackPrograms(one, bin, false); err != nil || q != p {
		t.Errorf("damaged: %+v %v", q, err)
	}
	if data, _ := os.ReadFile(p.Runc); string(data) != "runc one" {
		t.Errorf("not repaired: %q", data)
	}
	if err := os.WriteFile(p.Shim, []byte("shim  ne"), 0o755); err != nil { // of the same size
		t.Fatal(err)
	}
	if _, err := UnpackPrograms(one, bin, true); err != nil {
		t.Error(err)
	}
	if data, _ := os.ReadFile(p.Shim); string(data) != "shim one" {
		t.Errorf("not repaired after a crash of the machine: %q", data)
	}
	two, err := UnpackPrograms(pack(t, map[string]string{"shim": "shim two", "runc": "runc one", "init": "init"}), bin, false)
	if err != nil || two.Dir == p.Dir {
		t.Errorf("%+v %v", two, err)
	}
	if _, err := os.Stat(p.Shim); err != nil {
		t.Error("the other version is gone")
	}
	wrong := pack(t, map[string]string{"shim": "a", "runc": "b", "init": "c"})
	wrong["assets/shim.zst"] = one["assets/shim.zst"]
	if _, err := UnpackPrograms(wrong, bin, false); err == nil {
		t.Error("a wrong checksum was accepted")
	}
	if _, err := UnpackPrograms(fstest.MapFS{}, bin, false); !errors.Is(err, errNoAssets) {
		t.Error(err)
	}
	if entries, _ := os.ReadDir(bin); len(entries) != 2 {
		t.Errorf("left behind: %v", entries)
	}
}
