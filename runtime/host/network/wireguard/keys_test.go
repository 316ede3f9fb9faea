package wireguard

import (
	"os"
	"path/filepath"
	"testing"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

func TestKeys(t *testing.T) {
	path := filepath.Join(t.TempDir(), keyFile)
	first, err := openKeys(path)
	if err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode() != 0o600 {
		t.Errorf("the key's file: %v %v", info, err)
	}
	next, _ := wgtypes.GeneratePrivateKey()
	if _, err := first.save(first.current(), next); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path+".new", []byte("cut sh"), 0o600); err != nil { // like after a power cut
		t.Fatal(err)
	}
	again, err := openKeys(path)
	if err != nil || again.current() != first.current() || again.announced() != next || again.made.IsZero() {
		t.Errorf("read again: %v", err)
	}
	for _, text := range []string{"", "nonsense\n"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if k, err := openKeys(path); err != nil || k.current() == first.current() || k.current() == (wgtypes.Key{}) {
			t.Errorf("file with %q: %v", text, err)
		}
	}
}
