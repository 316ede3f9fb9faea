//go:build e2e

package ingress

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	"warren.io/warren/e2e/harness"
)

// nginxConfig answers with a version, and with what the ingress says of the client. On SIGTERM nginx closes its connections at once.
// The answer at /slow takes about 5 seconds.
const nginxConfig = `user root; daemon off; master_process off; pid /dev/null; error_log stderr;
events {}
http {
	access_log off;
	server {
		listen 8080;
		location = /slow { limit_rate 500; return 200 "%s"; }
		location / { return 200 "v%d $hostname $http_x_forwarded_proto $http_x_forwarded_for\n"; }
	}
}
`

// nginxImage writes the archive of warren.io/nginx:1, which has Debian's nginx and the configurations /1.conf to /9.conf.
func nginxImage(t *testing.T) (path string) {
	t.Helper()
	harness.Local(t, "../../hack/fixtures/servers").Must()
	const nginx = "/usr/sbin/nginx"
	const unpacked = "../../.build/servers" + nginx
	libraries := harness.Local(t, "ldd", unpacked).Must().Out
	files := map[string][]byte{"etc/passwd": []byte("root:x:0:0::/:\n"), "etc/group": []byte("root:x:0:\n"), "var/lib/nginx/.keep": nil}
	var err error
	if files[strings.TrimPrefix(nginx, "/")], err = os.ReadFile(unpacked); err != nil {
		t.Fatal(err)
	}
	for _, name := range regexp.MustCompile(`/\S+`).FindAllString(libraries, -1) {
		if files[strings.TrimPrefix(name, "/")], err = os.ReadFile(name); err != nil {
			t.Fatal(err)
		}
	}
	for version := 1; version <= 9; version++ {
		files[fmt.Sprint(version, ".conf")] = fmt.Appendf(nil, nginxConfig, strings.Repeat("x", 2500), version)
	}
	layer := tarOf(t, files)
	path = filepath.Join(t.TempDir(), "nginx.tar")
	err = os.WriteFile(path, tarOf(t, map[string][]byte{
		"layer.tar":     layer,
		"manifest.json": []byte(`[{"Config": "config.json", "RepoTags": ["warren.io/nginx:1"], "Layers": ["layer.tar"]}]`),
		"config.json": fmt.Appendf(nil, `{"os": "linux", "architecture": %q, "config": {"Entrypoint": [%q, "-e", "stderr", "-c"]},
			"rootfs": {"type": "layers", "diff_ids": ["sha256:%x"]}}`, runtime.GOARCH, nginx, sha256.Sum256(layer)),
	}), 0o644)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func tarOf(t *testing.T, files map[string][]byte) []byte {
	t.Helper()
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, name := range meta.SortedKeys(files) {
		if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(files[name]))}); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write(files[name]); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}
