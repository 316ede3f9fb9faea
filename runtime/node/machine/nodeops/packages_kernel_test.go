package nodeops

import (
	"os"
	"path/filepath"
	"testing"
)

func TestNextKernel(t *testing.T) {
	for name, c := range map[string]struct {
		running string
		modules []string
		want    string
	}{
		"no modules":        {"6.1.0-9-amd64", nil, "6.1.0-9-amd64"},
		"Debian":            {"6.1.0-9-amd64", []string{"6.1.0-9-amd64/kernel", "6.1.0-30-amd64/kernel"}, "6.1.0-30-amd64"},
		"a removed one":     {"6.1.0-9-amd64", []string{"6.1.0-9-amd64/kernel", "6.1.0-30-amd64/updates"}, "6.1.0-9-amd64"},
		"Fedora":            {"6.9.3-200.fc40.x86_64", []string{"6.10.1-100.fc40.x86_64/kernel"}, "6.10.1-100.fc40.x86_64"},
		"another flavor":    {"6.6.31+rpt-rpi-v8", []string{"6.6.31+rpt-rpi-2712/kernel"}, "6.6.31+rpt-rpi-v8"},
		"two newer flavors": {"6.6.9+rpt-rpi-v8", []string{"6.6.31+rpt-rpi-2712/kernel", "6.6.31+rpt-rpi-v8/kernel"}, "6.6.31+rpt-rpi-v8"},
	} {
		root := t.TempDir()
		dirs := []string{"proc/sys/kernel"}
		for _, dir := range c.modules {
			dirs = append(dirs, "lib/modules/"+dir)
		}
		for _, dir := range dirs {
			if err := os.MkdirAll(filepath.Join(root, dir), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.WriteFile(filepath.Join(root, "proc/sys/kernel/osrelease"), []byte(c.running+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := nextKernel(root); got != c.want {
			t.Errorf("%s: NextKernel = %q, want %q", name, got, c.want)
		}
	}
}
