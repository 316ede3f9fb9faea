//go:build e2e

package guides

import (
	"errors"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/backupservers"
	"warren.io/warren/e2e/harness"
)

const hello = "warren.io/hello:1"

// The site of one guide loses its machines, one after the other, as the other guide describes.
func TestProductionAndDeadMachine(t *testing.T) {
	t.Parallel()
	r := newReader(t, "production", "dead-machine")
	n1, n2, n3, spare, laptop := r.add("n1"), r.add("n2"), r.add("n3"), r.add("spare"), r.add("laptop")
	laptop.Env = append(laptop.Env, "WARREN_SERVER=")
	spare.Env = append(spare.Env, "WARREN_PASSPHRASE=a long passphrase of your own")
	r.write("spare.config", "") // its name comes from the backup
	bucket := backupservers.S3(t, t.TempDir())
	for _, n := range r.Nodes {
		bucket.ServeOn(t, n.Host)
	}
	r.replace("192.0.2.1", n1.Address.Addr().String())
	r.replace("/usr/share/warren/hello.tar", artifacts.HelloTar)
	r.replace("https://s3.example.org", "http://"+bucket.Address)
	r.replace("=KEY_ID", "="+string(bucket.Credentials["accessKeyID"]))
	r.replace("=SECRET_KEY", "="+string(bucket.Credentials["secretAccessKey"]))
	r.replace("https://ops.example.org", serveWebhook(laptop))

	r.follow("Install", "Join the machines")
	n1.AwaitNodes(v1.NodeReady, "n1", "n2", "n3")
	r.follow("Run the application")
	n1.Ctl("volume", "move", "db", "--to", "n3")
	n1.Ctl("volume", "import", "db", dataWithRow(t))
	r.follow("Add backups and alerts", "Work from your laptop")

	n3.CutPower()
	n1.AwaitNodes(v1.NodeDown, "n3")
	r.follow("See what is lost", "Remove the node")
	awaitRow(n1, "db")

	n2.CutPower()
	n1.Await("n1 has lost its majority", func() bool {
		code := n1.Get("/readyz").Code
		return code != http.StatusOK
	})
	r.follow("Take over")
	n1.AwaitNodes(v1.NodeDown, "n2")

	n1.CutPower()
	harness.Must(t, errors.Join(n1.Cut(), n2.Cut()))
	r.follow("Restore the site")
	awaitRow(spare, "db")
	spare.AwaitCtl("backup", "run", "offsite")
}

func TestFromDocker(t *testing.T) {
	t.Parallel()
	r := newReader(t, "from-docker")
	n := r.add("n1")
	harness.Must(t, r.start(n))
	n.AwaitNodes(v1.NodeReady, "n1")
	r.replace("shop/web:1", hello)
	r.replace("/var/lib/docker/volumes/shop_data/_data", dataWithRow(t))
	r.follow("Check the file", "Bring the images", "Switch over")
	awaitRow(n, "shop-web")
	r.follow("Go back")

	n.Ctl("volume", "reset", "shop-data")
	r.write("stack.yaml", `
services:
  web:
    image: warren.io/hello:1
    volumes: ["data:/data"]
    secrets: [password]
    deploy: {placement: {constraints: [node.labels.disk == ssd]}}
volumes: {data: {}}
secrets: {password: {external: true}}`)
	r.follow("From a swarm")
	awaitRow(n, "shop-web")
}

const version7 = `
apiVersion: warren.io/v1
kind: Service
metadata: {name: db}
spec:
  image: warren.io/hello:1
  mounts: [{path: /data, volume: db}]
  readiness: {tcp: {port: 8080}}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: shop}
spec:
  image: registry.example.org/shop:7
  replicas: 2
  readiness: {tcp: {port: 8080}}
`

func TestMigrations(t *testing.T) {
	t.Parallel()
	r := newReader(t, "migrations")
	n := r.add("n1")
	harness.Must(t, r.start(n))
	n.ImportImage(n)
	n.Ctl("image", "tag", hello, "registry.example.org/shop:7")
	n.Ctl("image", "tag", hello, "registry.example.org/shop:8")
	n.Ctl("volume", "import", "db", dataWithRow(t))
	n.Apply(version7, "--wait")

	// The migration fails until something listens at this address.
	address := net.JoinHostPort(r.add("other").Address.Addr().String(), webhookPort)
	r.replace("command: [migrate, up]", "args: [-connect, '"+address+"', -exit=0]")
	r.follow("Describe the release")
	var exit *exec.ExitError
	if err := r.try("Release it"); !errors.As(err, &exit) || exit.ExitCode() != 3 {
		t.Fatalf("release with a failing migration: %v, want exit code 3", err)
	}
	awaitVersion(n, "7")
	serveWebhook(r.machines["other"])
	r.follow("If the migration fails")
	awaitVersion(n, "8")
	r.follow("If the new version is bad")
	awaitVersion(n, "7")

	n.Ctl("volume", "reset", "db")
	r.follow("If the data has to go back, too")
	awaitVersion(n, "7")
	awaitRow(n, "db")
}

func awaitVersion(n *harness.Node, version string) {
	n.T.Helper()
	n.Await("two tasks of shop serve, both version "+version, func() bool {
		var versions []string
		for _, task := range harness.Items[v1.Task](n, "tasks") {
			if task.Spec.Service == "shop" && task.Status.Ready {
				name, _, _ := strings.Cut(task.Spec.Image, "@")
				versions = append(versions, strings.TrimPrefix(name, "registry.example.org/shop:"))
			}
		}
		return slices.Equal(versions, []string{version, version})
	})
}

const row = "an order\n"

// dataWithRow returns a directory with the data that awaitRow looks for.
func dataWithRow(t *testing.T) string {
	dir := t.TempDir()
	harness.Must(t, os.WriteFile(filepath.Join(dir, "rows"), []byte(row), 0o600))
	return dir
}

func awaitRow(n *harness.Node, service string) {
	n.T.Helper()
	n.Await(service+" runs with its data", func() bool {
		r := n.Try("cp", "service/"+service+":/data/rows", "-")
		return r.OK() && strings.Contains(r.Out, row)
	})
}

const webhookPort = "8000"

// serveWebhook accepts all requests on a machine, and returns the URL.
func serveWebhook(n *harness.Node) string {
	address := net.JoinHostPort(n.Address.Addr().String(), webhookPort)
	return "http://" + n.Serve(address, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
}
