//go:build e2e

package compose

import (
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/e2e/artifacts"
)

// TestPullThenUp checks that a plain up runs what pull has fetched, also for a tag that named a build.
func TestPullThenUp(t *testing.T) {
	t.Parallel()
	r := withRegistry(t, "warren")
	const quickly = "deploy: {update_config: {monitor: 1ms}}"
	file := filepath.Join(r.dir, "compose.yaml")
	write(t, file, "name: shop\nservices:\n"+
		"  plain: {image: '"+localRegistry+"/plain:1', ports: ['8000:8080'], "+quickly+"}\n"+
		"  built: {image: '"+localRegistry+"/built:1', build: ., ports: ['8001:8080'], "+quickly+"}\n")
	r.Ctl("image", "import", artifacts.HelloTar)
	r.Ctl("image", "tag", "warren.io/hello:1", localRegistry+"/built:1")
	r.push("plain:1", "16", "")
	r.Ctl("compose", "-f", file, "up", "-d")
	for _, version := range []string{"17", "18"} {
		r.push("plain:1", version, "")
		r.push("built:1", version, "")
		r.Ctl("compose", "-f", file, "pull")
		r.Ctl("compose", "-f", file, "up", "-d")
		r.expect("after pull and up", 8000, version)
		r.expect("after pull and up, over a build", 8001, version)
	}

	r.Ctl("compose", "-f", file, "stop", "plain")
	r.push("plain:1", "19", "")
	r.Ctl("compose", "-f", file, "pull")
	if out := r.Ctl("compose", "-f", file, "up", "-d"); strings.Count(out, "shop-plain") != 1 {
		t.Errorf("up has started the old image first:\n%s", out)
	}
	r.expect("after stop, pull and up", 8000, "19")

	r.push("built:1", "19", "")
	r.Ctl("compose", "-f", file, "up", "-d", "--pull", "always")
	r.Ctl("compose", "-f", file, "up", "-d")
	r.expect("after up --pull always", 8001, "19")
}
