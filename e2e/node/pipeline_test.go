//go:build e2e

package node

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
)

// curl makes a request like "POST /v1/apply" at the node's socket, checks its status, and returns the answer.
func curl(w *harness.Node, request, contentType, body, status string) string {
	w.T.Helper()
	method, path, _ := strings.Cut(request, " ")
	args := []string{"-q", "-sS", "--noproxy", "*", "--unix-socket", filepath.Join(w.RunDir, "warren.sock"), "-X", method,
		"-w", "%{http_code}", "http://node" + path}
	if body != "" {
		args = append(args, "-H", "Content-Type: "+contentType, "--data-binary", body)
	}
	out, err := exec.CommandContext(w.T.Context(), "curl", args...).CombinedOutput()
	if err != nil || !strings.HasSuffix(string(out), "\n"+status) {
		w.T.Fatalf("%s: %v, want the status %s\n%s", request, err, status, out)
	}
	return string(out)
}

func TestPipelineWithCurl(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	s := newRegistry(w)
	w.StartAlone()
	w.AwaitReady()
	const path, json, yaml = " /v1/services/web", "application/json", "application/yaml"
	manifest := service("web", imageLine("hello:1")+"update: {minHealthyTime: 1s}")
	// runs checks at once that the one task has a digest, and returns its name.
	runs := func(digest string) string {
		t.Helper()
		all := w.CurrentTasks("web")
		if len(all) != 1 || !ready(all[0]) || all[0].Status.ImageDigest != digest {
			t.Fatalf("web does not run %s:\n%s", digest, w.Ctl("get", "tasks", "-o", "yaml"))
		}
		return all[0].Metadata.Name
	}

	one := s.push("hello:1", helloImage(t, "one", ""))
	curl(w, "POST /v1/apply?wait=true", yaml, manifest, "200")
	first := runs(one)
	curl(w, "POST"+path+"/restart", "", "", "202")
	curl(w, "GET"+path+"/rollout", "", "", "200")
	restarted := runs(one)
	if restarted == first {
		t.Errorf("%s still runs after the restart", first)
	}

	// The body says nothing of the restart, and the tag has not moved.
	curl(w, "PUT"+path, json, `{"spec": {"image": "`+registryAddress+`/hello:1", "update": {"minHealthyTime": "1s"}}}`, "200")
	curl(w, "POST"+path+"/pull?wait=true", "", "", "200")
	if now := runs(one); now != restarted {
		t.Errorf("%s has replaced %s, although nothing has changed", now, restarted)
	}

	two := s.push("hello:1", helloImage(t, "two", ""))
	contains(t, "pull", curl(w, "POST"+path+"/pull?wait=true", "", "", "200"), `"restarted":["web"]`, two)
	runs(two)
	three := s.push("hello:1", helloImage(t, "three", ""))
	curl(w, "POST /v1/apply?pull=true&wait=true", yaml, manifest, "200")
	runs(three)
	contains(t, "audit log", w.Ctl("audit"), "asked to pull", "service/web")

	curl(w, "PATCH"+path, json, `{"spec": {"command": ["/missing"]}}`, "200")
	curl(w, "GET"+path+"/rollout", "", "", "424")
	s.close()
	curl(w, "POST"+path+"/pull", "", "", "502")
}
