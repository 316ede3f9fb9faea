//go:build e2e

package buildapp

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
)

// Noise is the size of a file that cannot be compressed, and shares a layer with the one that changes.
const Noise = 2 << 20

// Dockerfile is that of a new App.
const Dockerfile = `FROM scratch
COPY hello /hello
COPY app /app
HEALTHCHECK --interval=1s CMD ["/hello", "-ask", "8080"]
ENTRYPOINT ["/hello"]
`

// App is the directory of the project shop, which builds the service web.
type App struct {
	t   *testing.T
	Dir string
}

// New returns the version 1 of an App. It needs the working directory of a test in e2e.
func New(t *testing.T) App {
	t.Helper()
	a := App{t, t.TempDir()}
	a.run("go", "build", "-ldflags=-s -w", "-o", filepath.Join(a.Dir, "hello"), "../../hack/hello")
	a.run("../../hack/fixtures/podman")
	noise := make([]byte, Noise)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	a.Write("app/noise", string(noise))
	a.Write("Dockerfile", Dockerfile)
	a.Describe("build: .")
	a.Edit(1)
	return a
}

func (a App) run(program string, args ...string) {
	a.t.Helper()
	harness.Local(a.t, program, args...).Must()
}

// Write writes a file of the project.
func (a App) Write(name, text string) {
	a.t.Helper()
	name = filepath.Join(a.Dir, name)
	_ = os.MkdirAll(filepath.Dir(name), 0o755)
	if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
		a.t.Fatal(err)
	}
}

// File returns the name of the Compose file.
func (a App) File() string { return filepath.Join(a.Dir, "compose.yaml") }

// Describe writes the Compose file, with some keys for web, and further lines.
func (a App) Describe(web string, more ...string) {
	a.t.Helper()
	a.Write("compose.yaml", "name: shop\nservices:\n  web: {"+web+"}\n"+strings.Join(more, "\n"))
}

// Edit changes the code.
func (a App) Edit(version int) { a.Write("app/version", fmt.Sprint("version ", version, "\n")) }

// Check compares the code in a task of shop-web with a version. Each of the flags is one of warrenctl.
func (a App) Check(n *harness.Node, version int, flags ...string) {
	a.t.Helper()
	if got := n.Ctl(append(flags, "cp", "shop-web:/app/version", "-")...); !strings.Contains(got, fmt.Sprint("version ", version, "\n")) {
		a.t.Fatalf("the task does not have version %d: %q", version, strings.ReplaceAll(got, "\x00", ""))
	}
}

// On returns a machine on which programs have the variables of Env, and some more.
func (a App) On(n *harness.Node, more ...string) *harness.Node {
	a.t.Helper()
	env, err := Env("../..", a.t.TempDir())
	if err != nil {
		a.t.Fatal(err)
	}
	on := *n
	on.Env = append(append(env, n.Env...), more...)
	return &on
}
