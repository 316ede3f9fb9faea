//go:build e2e

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/buildapp"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/policy/imagechoice"
)

// workshop is a manager, and somebody on its machine who builds an app.
type workshop struct {
	buildapp.App
	*harness.Cluster
	m   *harness.Node
	dev *harness.Node
}

// quickly shortens the time for which --wait watches a new task.
const quickly = "deploy: {update_config: {monitor: 1s}}"

func newWorkshop(t *testing.T, env ...string) *workshop {
	w := &workshop{App: buildapp.New(t), Cluster: harness.New(t)}
	w.m = w.Add("m")
	w.m.StartCluster()
	w.dev = w.On(w.m, env...)
	return w
}

func (w *workshop) apply(flags ...string) string {
	w.T.Helper()
	return w.dev.Ctl(append([]string{"apply", "-f", w.File(), "--wait"}, flags...)...)
}

func (w *workshop) fails(want string, args ...string) (said string) {
	w.T.Helper()
	r := w.dev.Try(args...)
	if r.OK() || !strings.Contains(r.Text(), want) {
		w.T.Fatalf("%q: %v\nwant %q", args, r, want)
	}
	return r.Text()
}

// program makes a file of the app executable, and returns its path.
func (w *workshop) program(name string) string {
	w.T.Helper()
	path := filepath.Join(w.Dir, name)
	if err := os.Chmod(path, 0o755); err != nil {
		w.T.Fatal(err)
	}
	return path
}

// state has all that a build may change. A task that was replaced before may go at any time.
func (w *workshop) state() string {
	state := w.m.Ctl("get", "services,imagecopies", "-o", "jsonpath={.items[*].spec}")
	for _, task := range harness.Items[v1.Task](w.m, "tasks") {
		if task.Metadata.Deleted.IsZero() {
			state += "\n" + task.Metadata.Name
		}
	}
	return state
}

func (w *workshop) changesNothing(what string, do func()) {
	w.T.Helper()
	before := w.state()
	if do(); w.state() != before {
		w.T.Fatalf("%s has changed\n%s\nto\n%s", what, before, w.state())
	}
}

var sendsLittle = regexp.MustCompile(`sent (\d+|[\d.]{1,4}Ki)\n`) // at most 99.9Ki

// editLoop is what each builder has to do.
func (w *workshop) editLoop() {
	w.T.Helper()
	w.apply("--build")
	w.Check(w.dev, 1)
	w.changesNothing("an unchanged build", func() { w.apply("--build") })
	w.changesNothing("a plain apply", func() { w.apply() })
	w.Edit(2)
	if out := w.apply("--build"); !sendsLittle.MatchString(out) {
		w.T.Errorf("the changed layer has not gone as a delta:\n%s", out)
	}
	w.Check(w.dev, 2)
}

func TestBuildWithBuildah(t *testing.T) {
	t.Parallel()
	w := newWorkshop(t, "WARREN_BUILDER=buildah")
	w.Describe("build: ., " + quickly)
	w.editLoop()
	build := []string{"apply", "-f", w.File(), "--build", "--wait"}

	w.Edit(3)
	w.changesNothing("a dry run", func() {
		w.apply("--build", "--dry-run")
		w.fails("shop-web:latest changes from", "diff", "-f", w.File(), "--build")
	})
	w.changesNothing("a failed build", func() {
		w.Describe("build: ., "+quickly, "  worker: {build: {dockerfile_inline: \"FROM scratch\\nCOPY missing /\"}}")
		w.fails("cannot build shop-worker for linux/", build...)
	})
	w.changesNothing("a refused file", func() {
		w.Describe("build: ., privileged: true")
		if said := w.fails("privileged", build...); strings.Contains(said, "building") {
			t.Errorf("a refused file was built:\n%s", said)
		}
	})
	w.Describe("build: ., " + quickly)
	t.Log("another pipeline builds the same service before this one has saved its image")
	w.Write("rival/compose.yaml", "name: shop\nservices: {web: {build: {dockerfile_inline: \"FROM scratch\\nCOPY compose.yaml /\"}}}")
	w.Write("bin/buildah", fmt.Sprintf("#!/bin/sh\nbuildah \"$@\" || exit\n[ $1 != build ] || %s apply -f %s --build --dry-run\n",
		w.Binary("warrenctl"), filepath.Join(w.Dir, "rival/compose.yaml")))
	w.apply("--build", "--builder", w.program("bin/buildah"))
	w.Check(w.dev, 3)
	if r := w.dev.Run("", "buildah", "images"); !r.OK() || strings.Contains(r.Out, " new-") {
		t.Errorf("the builds have left tags behind: %v", r)
	}
	w.m.Ctl("rollout", "undo", "service/shop-web", "--wait")
	w.Check(w.dev, 2)

	t.Log("code that crashes is no success, nor the second time")
	w.Write("Dockerfile", buildapp.Dockerfile+`CMD ["-exit", "1"]`)
	w.fails("shop-web", build...)
	w.fails("shop-web", build...)
	w.Write("Dockerfile", buildapp.Dockerfile)
	w.apply("--build")
	w.Check(w.dev, 3)
}

func TestInterruptedSendingChangesNothing(t *testing.T) {
	t.Parallel()
	w := newWorkshop(t, "WARREN_BUILDER=buildah")
	const name = "127.0.0.1:1/worker:1" // no registry listens there
	w.Describe("build: ., "+quickly, "  worker: {build: ., image: '"+name+"', pull_policy: always, "+quickly+"}")
	w.dev.Ctl("compose", "-f", w.File(), "up", "-d")
	w.Edit(2)
	w.Write("bin/buildah", "#!/bin/sh\ncase $* in push*worker:sent*) kill -INT $PPID; exec sleep 60;; esac\nexec buildah \"$@\"\n")
	interrupting := w.program("bin/buildah")
	w.changesNothing("an interrupted build", func() {
		w.fails("nothing was applied", "apply", "-f", w.File(), "--build", "--builder", interrupting)
	})
	w.apply()
	w.Check(w.dev, 1)
	if out := w.apply("--build"); !sendsLittle.MatchString(out) {
		t.Errorf("the changed layers have not gone as deltas:\n%s", out)
	}
	w.Check(w.dev, 2)
}

func TestBuildWithPodman(t *testing.T) {
	t.Parallel()
	w := newWorkshop(t) // docker has no daemon
	w.Write("token", "a secret")
	w.Write("more/file", "more")
	w.Write("Dockerfile.web", `FROM base AS wanted
ARG CODE=1
COPY --from=more file /more
RUN --mount=type=secret,id=token,required=true --mount=type=secret,id=other,required=true ["/hello", "-exit", "0"]
COPY app /app
ENV CODE=$CODE
FROM wanted
COPY missing /
`)
	w.Write(".env", "OTHER=another secret\n")
	w.Describe(quickly+", build: {dockerfile: Dockerfile.web, target: wanted, args: {CODE: seven}, labels: {a: b}, network: host, "+
		"secrets: [token, other], additional_contexts: {base: 'service:base', more: ./more}}",
		`  base: {scale: 0, build: {dockerfile_inline: "FROM scratch\nCOPY hello /hello\nENTRYPOINT [\"/hello\"]"}}`,
		"secrets: {token: {file: ./token}, other: {environment: OTHER}}")
	up := []string{"compose", "-f", w.File(), "up", "-d", "web"}
	if r := w.dev.Try(up...); !r.OK() || !strings.Contains(r.Stderr, "with podman") {
		t.Fatalf("up has not built the missing image with podman: %v", r)
	}
	if config := w.dev.Run("", "podman", "inspect", "shop-web").Out; !strings.Contains(config, "CODE=seven") || !strings.Contains(config, `"a": "b"`) {
		t.Errorf("the image lacks its argument or label:\n%s", config)
	}
	w.Edit(2)
	w.changesNothing("up without --build", func() { w.dev.Ctl(up...) })
	w.Edit(1)
	w.editLoop()
}

func TestBuildWithDocker(t *testing.T) {
	t.Parallel()
	for name, buildKit := range map[string]string{"classic": "0", "BuildKit": "1"} {
		t.Run(name, func(t *testing.T) {
			w := newWorkshop(t)
			d := startDocker(developerOf(w.Add("docker"), w.m, "ci", v1.RoleOperator))
			client, _ := filepath.Abs("../../.build/docker/usr/bin/docker")
			w.dev.Env = append(w.dev.Env, "DOCKER_HOST=unix://"+d.socket, "DOCKER_BUILDKIT="+buildKit, "WARREN_BUILDER="+client)
			w.Describe("build: ., " + quickly)
			w.editLoop()
		})
	}
}

// TestBuildOnAnotherService builds web from the image of a service whose name comes later, and runs it with a plain up.
func TestBuildOnAnotherService(t *testing.T) {
	t.Parallel()
	for _, builder := range []string{"buildah", "podman"} {
		t.Run(builder, func(t *testing.T) {
			w := newWorkshop(t, "WARREN_BUILDER="+builder)
			w.Write("Dockerfile.web", "ARG BASE=shop-base\nFROM $BASE\nCOPY --from=more compose.yaml /\n")
			w.Describe(quickly+", build: {dockerfile: Dockerfile.web, pull: true, additional_contexts: {more: 'service:y'}, "+
				"cache_from: ['127.0.0.1:1/web:latest', 'type=gha']}",
				"  y: {scale: 0, build: {dockerfile_inline: \"FROM scratch\\nCOPY compose.yaml /\"}}",
				"  z: {scale: 0, build: ., image: shop-base}")
			for version := 1; version <= 2; version++ {
				w.Edit(version)
				w.dev.Ctl("compose", "-f", w.File(), "build")
				w.dev.Ctl("compose", "-f", w.File(), "up", "-d")
				w.Check(w.dev, version)
			}
		})
	}
}

func TestBuildOfAProjectsOperator(t *testing.T) {
	t.Parallel()
	w := newWorkshop(t, "WARREN_BUILDER=buildah")
	o := newOffice(w.m)
	o.Ctl(o.login("anna", o.token("--role", "operator", "--project", "shop"))...)
	o.Ctl(o.login("vera", o.token("--role", "viewer"))...)
	w.Describe("build: ., image: 'blog/web:1'")
	for user, refusal := range map[string]string{"anna": "blog/web is not one of", "vera": "requires the role operator"} {
		if said := w.fails(refusal, o.as(user, "apply", "-f", w.File(), "--build")...); strings.Contains(said, "building") {
			t.Errorf("%s was refused only after the build:\n%s", user, said)
		}
	}
	w.Describe("build: ., " + quickly)
	w.dev.Env = append(w.dev.Env, "WARREN_SERVER=", "WARREN_CONFIG="+o.config, "WARREN_CONTEXT=anna")
	w.m.ImportImage(w.m)
	w.editLoop()
	if seen := w.dev.Ctl("get", "imagecopies"); !strings.Contains(seen, "shop-web") || strings.Contains(seen, "hello") {
		t.Errorf("the operator of shop sees these imports:\n%s", seen)
	}
}

// TestBuildsLeaveFewImages also has a worker of the last release run the builds.
func TestBuildsLeaveFewImages(t *testing.T) {
	t.Parallel()
	w := newWorkshop(t, "WARREN_BUILDER=buildah")
	old := w.Add("old")
	old.BinDir = harness.LastRelease(t)
	old.Join(w.m)
	w.m.AwaitNodes(v1.NodeReady, "m", "old")
	w.Describe("build: ., deploy: {update_config: {monitor: 1s}, placement: {constraints: [node.role == worker]}}")
	const rounds = 5
	for version := 1; version <= rounds; version++ {
		w.Edit(version)
		w.apply("--build")
	}
	w.Check(w.dev, rounds)
	t.Log(w.m.Ctl("image", "list"))
	w.Await("the manager has the running image and three earlier ones at most", func() bool {
		return strings.Count(w.m.Ctl("image", "list"), "shop-web") <= 4
	})
	t.Log(old.Ctl("image", "list"))
	w.m.Ctl("rollout", "undo", "service/shop-web", "--wait")
	w.Check(w.dev, rounds-1)
}

func TestBuildForTwoPlatforms(t *testing.T) {
	t.Parallel()
	if runtime.GOARCH != "amd64" {
		t.Skip("the variants are those of amd64")
	}
	w := newWorkshop(t, "WARREN_BUILDER=buildah")
	w.Describe("build: ., "+quickly, "  small: {image: shop-web, platform: linux/386, "+quickly+"}")
	w.Write("Dockerfile", buildapp.Dockerfile+"ARG TARGETARCH\nCOPY $TARGETARCH /arch\n")
	w.Write("amd64", "the variant amd64")
	w.fails("a base image for linux/386", "apply", "-f", w.File(), "--build")
	w.Write("386", "the variant 386")
	w.editLoop()
	for service, want := range map[string]string{"shop-web": "the variant amd64", "shop-small": "the variant 386"} {
		if !strings.Contains(w.m.Ctl("cp", service+":/arch", "-"), want) {
			t.Errorf("%s does not run %s", service, want)
		}
	}
}

// TestManagerKeepsForeignVariantsOfABuild imports what a build for workers with another processor would send.
func TestManagerKeepsForeignVariantsOfABuild(t *testing.T) {
	t.Parallel()
	installClients(t)
	m, app := harness.New(t).Add("m"), appVersions{t}
	m.StartCluster()
	platform := &ggcr.Platform{OS: "linux", Architecture: "riscv64"}
	index := mutate.AppendManifests(empty.Index, mutate.IndexAddendum{Add: app.image(1), Descriptor: ggcr.Descriptor{Platform: platform}})
	dir, err := layout.Write(t.TempDir(), empty.Index)
	harness.Must(app.t, err)
	harness.Must(app.t, dir.AppendIndex(index, layout.WithAnnotations(map[string]string{imagechoice.AnnotationAllPlatforms: "true"})))
	m.Ctl("image", "import", "--name", "shop-web", string(dir))
	m.Ctl("image", "import", artifacts.HelloTar)
	m.Ctl("image", "rm", "warren.io/hello:1") // which collects garbage
	newDeveloper(m, "ci", v1.RoleViewer).must("skopeo", "copy", "--all", "docker://"+m.APIAddress()+"/shop-web", "dir:"+t.TempDir())
}
