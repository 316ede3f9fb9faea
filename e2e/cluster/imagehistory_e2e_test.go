//go:build e2e

package cluster

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host/images/registry/registrytest"
)

// distribution is the CNCF's registry, on a socket.
type distribution struct {
	*testing.T
	http.Handler
	dir string
}

const distributionProgram = "../../.build/distribution/usr/bin/docker-registry"

func startDistribution(t *testing.T) distribution {
	t.Helper()
	d := distribution{T: t, dir: t.TempDir()}
	d.run("../../hack/fixtures/distribution")
	socket := filepath.Join(d.dir, "s")
	config := fmt.Sprintf("{version: 0.1, storage: {filesystem: {rootdirectory: %q}, delete: {enabled: true}}, http: {net: unix, addr: %q}}",
		d.dir, socket)
	harness.Must(d.T, os.WriteFile(filepath.Join(d.dir, "config"), []byte(config), 0o600))
	harness.Begin(t, exec.Command(distributionProgram, "serve", filepath.Join(d.dir, "config")))
	d.Handler = &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", "registry" },
		Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		}},
	}
	return d
}

func (d distribution) run(program string, args ...string) string {
	d.Helper()
	command := exec.CommandContext(d.Context(), program, args...)
	command.Env = append(os.Environ(), "DOCKER_CONFIG="+d.dir)
	return harness.Run(d.T, command).Must().Text()
}

// collect deletes the manifests without a tag, as Quay does by itself, and returns how many there were.
func (d distribution) collect() int {
	d.Helper()
	out := d.run(distributionProgram, "garbage-collect", "--delete-untagged", filepath.Join(d.dir, "config"))
	return strings.Count(out, "manifest eligible for deletion")
}

// promote pushes a version, and leaves it with the tag prod alone.
func (d distribution) promote(address string, number byte) {
	d.Helper()
	image, _ := pushVersion(d.T, d, number)
	ref, err := name.NewDigest(address + "/app@" + image)
	harness.Must(d.T, err)
	manifest, err := remote.Get(ref)
	harness.Must(d.T, err)
	harness.Must(d.T, remote.Delete(ref))
	harness.Must(d.T, remote.Tag(ref.Tag("prod"), manifest))
}

// TestDeltasInARegistryThatForgets has a node follow a moving tag.
func TestDeltasInARegistryThatForgets(t *testing.T) {
	t.Parallel()
	c, d := harness.New(t), startDistribution(t)
	local := httptest.NewServer(d)
	defer local.Close()
	address := strings.TrimPrefix(local.URL, "http://")
	outside := c.AddOutsider("registry")
	count := registrytest.New(d)
	served := outside.Serve(outside.Address.Addr().String()+":5000", count)

	m := c.Add("m")
	m.StartManager("--registry-mirror", "site.example=http://"+served)
	m.Await("the registry listens", func() bool { _, err := os.Stat(filepath.Join(d.dir, "s")); return err == nil })
	d.promote(address, 1)
	d.run(m.Binary("warrenctl"), "image", "delta", address+"/app:prod")
	m.Ctl("image", "pull", "site.example/app:prod")

	const last = 3
	for number := byte(2); number <= last; number++ {
		d.promote(address, number)
		out := d.run(m.Binary("warrenctl"), "image", "delta", address+"/app:prod")
		if strings.Count(out, "1.5Mi instead of 12.0Mi") != int(number-1) || strings.Count(out, "\n") != int(number-1) {
			t.Errorf("for version %d, image delta prints %q", number, out)
		}
		if untagged := d.collect(); untagged != 1 {
			t.Errorf("%d manifests have no tag, want only the former image", untagged)
		}
	}
	before := count.Sent("")
	m.Ctl("image", "pull", "site.example/app:prod")
	if sent := count.Sent("") - before; sent < appChange || sent > appChange*11/10 {
		t.Errorf("the registry sent %d bytes to a node that is %d versions behind, for a change of %d", sent, last-1, appChange)
	}
}
