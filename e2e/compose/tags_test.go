//go:build e2e

package compose

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

const localRegistry = "127.0.0.1:5000"

// releases is a registry on a machine, with versions of the image hello.
type releases struct {
	*platform
	pushTo string
}

// withRegistry starts an engine and a registry on a new machine.
func withRegistry(t *testing.T, engine string) releases {
	p := &platform{Node: harness.New(t).Add(engine), dir: t.TempDir(), project: "shop"}
	write(t, filepath.Join(p.dir, "site.env"), "")
	handler := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	inside := p.Listen(localRegistry)
	server, outside := &http.Server{Handler: handler, ReadHeaderTimeout: harness.Timeout}, httptest.NewServer(handler)
	go func() { _ = server.Serve(inside) }()
	t.Cleanup(func() { _ = server.Close(); outside.Close() })
	if engine == "docker" {
		p.useDocker("")
	} else {
		p.startWarren()
	}
	return releases{p, outside.Listener.Addr().String()}
}

// push moves a tag to a version, whose HEALTHCHECK asks a port. Without a port it has none.
func (r releases) push(tag, version, port string) {
	r.T.Helper()
	image := artifacts.HelloImage(r.T)
	file, err := image.ConfigFile()
	harness.Must(r.T, err)
	config := *file.Config.DeepCopy()
	config.Env, config.Healthcheck = append(config.Env, "VERSION="+version), nil
	if port != "" {
		config.Healthcheck = &ggcr.HealthConfig{Test: []string{"CMD", "/hello", "-ask", port}, Interval: time.Second, Retries: 3}
	}
	image, err = mutate.Config(image, config)
	harness.Must(r.T, err)
	ref, err := name.ParseReference(r.pushTo + "/" + tag)
	harness.Must(r.T, err)
	harness.Must(r.T, remote.Write(ref, image))
}

// up applies a project, and waits for it. It returns what the command has printed.
func (r releases) up(services string) (string, error) {
	write(r.T, filepath.Join(r.dir, "compose.yaml"), "name: shop\nservices:\n"+services)
	command := r.platform.up
	if r.Name == "docker" && !strings.Contains(services, "disable: true") { // for which its --wait fails
		command = append(command, "--wait")
	}
	ran := r.Run("", command[0], command[1:]...)
	return ran.Text(), ran.Err
}

func (r releases) mustUp(services string) string {
	r.T.Helper()
	out, err := r.up(services)
	if err != nil {
		r.T.Fatalf("up: %v\n%s", err, out)
	}
	return out
}

var versionVariable = regexp.MustCompile(`VERSION=(\w+)`)

// version returns which version answers at a published port, or "".
func (r releases) version(port int) string {
	script := fmt.Sprintf(`exec 3<>/dev/tcp/%s/%d && printf 'GET /env HTTP/1.0\r\n\r\n' >&3 && cat <&3`, r.Address.Addr(), port)
	out := r.Run("", "timeout", "5", "bash", "-c", script).Out // a failure shows in what it prints
	if found := versionVariable.FindStringSubmatch(out); found != nil {
		return found[1]
	}
	return ""
}

func (r releases) expect(when string, port int, want string) {
	r.T.Helper()
	if r.Name != "docker" { // a replaced task gets connections until its node has removed its route
		isLeaving := func(t v1.Task) bool { return !t.Metadata.Deleted.IsZero() }
		r.Await("the replaced tasks are gone", func() bool {
			return !slices.ContainsFunc(harness.Items[v1.Task](r.Node, "tasks"), isLeaving)
		})
	}
	var got string
	r.Await("port answers", func() bool { got = r.version(port); return got != "" })
	if got != want {
		r.T.Errorf("%s: version %s answers at port %d, want %s", when, got, port, want)
	}
}

// TestPullPolicyLikeDocker moves tags, and compares which version each pull_policy runs after each command.
func TestPullPolicyLikeDocker(t *testing.T) {
	policies := []struct {
		tag, policy string
		follows     bool
	}{
		{"default:stable", "", false},
		{"default:latest", "", false},
		{"missing:latest", "missing", false},
		{"always:stable", "always", true},
		{"daily:stable", "daily", true},
	}
	project := func(level string) (services string) {
		for i, p := range policies {
			services += fmt.Sprintf("  s%d:\n    image: %s/%s\n    ports: ['%d:8080']\n    environment: {LEVEL: %s}\n"+
				"    deploy: {update_config: {monitor: 1ms}}\n", i, localRegistry, p.tag, 8000+i, level)
			if p.policy != "" {
				services += "    pull_policy: " + p.policy + "\n"
			}
		}
		return services
	}
	engine := chosenEngine()
	r := withRegistry(t, engine)
	push := func(version string) {
		for _, p := range policies {
			r.push(p.tag, version, "")
		}
	}
	expect := func(when, kept, followed string) {
		t.Helper()
		for i, p := range policies {
			r.expect(when+", "+p.tag, 8000+i, map[bool]string{false: kept, true: followed}[p.follows])
		}
	}
	push("16")
	r.mustUp(project("info"))
	push("17")
	said := r.mustUp(project("debug"))
	expect("after an edit", "16", "17")
	if n := strings.Count(said, " changes from sha256:"); engine == "warren" && n != 2 {
		t.Errorf("apply names %d changes of content, want 2:\n%s", n, said)
	}
	push("18")
	r.mustUp(project("debug"))
	expect("after the same file", "16", "18")
	r.must(append(r.down, map[string][]string{"warren": {"--wait"}}[engine]...)...)
	r.mustUp(project("debug"))
	expect("after down and up", "16", "18")
	for _, p := range policies {
		r.must(append(map[string][]string{"docker": {"docker"}, "warren": {r.Binary("warrenctl"), "image"}}[engine],
			"pull", localRegistry+"/"+p.tag)...)
	}
	r.mustUp(project("warn"))
	expect("after a pull and an edit", "18", "18")
}

// TestImageHealthcheckLikeDocker checks that the HEALTHCHECK of an image decides about up --wait, and about a rollback.
func TestImageHealthcheckLikeDocker(t *testing.T) {
	web := func(tag, more string) string {
		return "  web:\n    image: " + localRegistry + "/web:" + tag + "\n    ports: ['8000:8080']\n" +
			"    deploy: {update_config: {failure_action: rollback, monitor: 1ms}}\n    " + more + "\n"
	}
	engine := chosenEngine()
	r := withRegistry(t, engine)
	r.push("web:unchecked", "1", "")
	r.push("web:good", "2", "8080")
	r.push("web:broken", "3", "9")
	r.mustUp(web("unchecked", ""))
	r.mustUp(web("good", ""))
	awaited := "\n  client: {image: '" + localRegistry + "/web:unchecked', depends_on: {web: {condition: service_healthy}}}"
	for _, more := range []string{"", "healthcheck: {retries: 1}", awaited,
		`healthcheck: {test: [CMD, /missing], interval: 1s, retries: 2}`} {
		if out, err := r.up(web("broken", more)); err == nil {
			t.Fatalf("the broken version with %q has come up:\n%s", more, out)
		}
		if engine == "warren" { // only a swarm rolls back
			r.expect("after the rollback", 8000, "2")
		}
	}
	r.mustUp(web("broken", "healthcheck: {disable: true}"))
	r.expect("without the check", 8000, "3")
}
