//go:build e2e

package compose

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	oci "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"warren.io/warren/e2e/compose/internal/day"
	"warren.io/warren/e2e/harness"
)

// daysAtOnce keeps two processors busy, since a day mostly waits.
const daysAtOnce = 12

// fewDays is how many run in CI.
const fewDays = 4

// TestDays runs generated days under Docker and under Warren, and compares them after each step. SEEDS=n runs the first
// n of them, and SEED=n one.
func TestDays(t *testing.T) {
	first, count := 1, fewDays
	if n, err := strconv.Atoi(os.Getenv("SEEDS")); err == nil {
		count = n
	}
	if n, err := strconv.Atoi(os.Getenv("SEED")); err == nil {
		first, count = n, 1
	}
	days := drawDays(first, count)
	days["stale source"] = staleSource()
	runDays(t, days)
}

// TestMoreDays goes on where TestDays ends.
func TestMoreDays(t *testing.T) { runDays(t, drawDays(fewDays+1, 40)) }

func drawDays(first, count int) map[string]day.Day {
	days := map[string]day.Day{}
	for seed := first; seed < first+count; seed++ {
		days[fmt.Sprint("SEED=", seed)] = day.Draw(uint64(seed))
	}
	return days
}

// staleSource mounts the code over a build, and keeps what the build has installed in an anonymous volume.
func staleSource() day.Day {
	web := day.Service{Name: "web", IsBuilt: true, Mounts: []day.Mount{{Source: ".", Target: "/app"}, {Target: "/app/deps"}}}
	p := day.Project{Name: "stale", Services: []day.Service{web}}
	up := day.Step{Kind: day.Up, Project: p, Flags: []string{"-d", "--build"}}
	edit := day.Step{Kind: day.EditCode, Project: p, File: day.Code, Text: "2"}
	return day.Day{Project: p, Steps: []day.Step{up, edit, {Kind: day.Down, Project: p}, up}}
}

func runDays(t *testing.T, days map[string]day.Day) {
	checkRulesAreListed(t)
	docker, warren := startEngines(t)
	var running sync.WaitGroup
	room := make(chan struct{}, daysAtOnce)
	for name, d := range days {
		room <- struct{}{}
		running.Go(func() {
			t.Run(name, func(t *testing.T) { play(t, d, docker, warren) })
			<-room
		})
	}
	running.Wait()
}

// engine is Docker or Warren, on a machine that all days share.
type engine struct {
	*platform
	compose []string // the command
	socket  dockerSocket
	actors  *actors
}

func startEngines(t *testing.T) (docker, warren *engine) {
	image, cluster := packActor(t), harness.New(t)
	docker, warren = &engine{platform: &platform{Node: cluster.Add("docker")}}, &engine{platform: &platform{Node: cluster.Add("warren")}}
	docker.useDocker(image)
	docker.must("docker", "network", "create", "days")   // down would remove a project's own under its exited containers
	docker.Env = append(docker.Env, "DOCKER_BUILDKIT=0") // Compose refuses the buildx of Debian 13
	docker.compose, docker.socket = []string{docker.up[0]}, dialSocket(t, strings.TrimPrefix(docker.Env[1], "DOCKER_HOST=unix://"))

	// Warren builds with an engine of its own, or its images would take the names of Docker's.
	builder := &platform{Node: cluster.Add("builder")}
	builder.useDocker(image)
	warren.useWarren(image, t.TempDir())
	warren.Env = append(builder.Env, "WARREN_BUILDER=docker")
	home := t.TempDir()
	warren.Begin("docker-socket", "--config", filepath.Join(home, "config.yaml")).AwaitLine("DOCKER_HOST")
	warren.compose, warren.socket = []string{warren.Binary("warrenctl"), "compose"}, dialSocket(t, filepath.Join(home, "sockets", "default.sock"))

	outside := cluster.AddOutsider("outside")
	docker.actors, warren.actors = serveActors(outside), serveActors(outside)
	return docker, warren
}

// packActor returns the archive of day.Image.
func packActor(t *testing.T) string {
	dir := t.TempDir()
	program, files, archive := filepath.Join(dir, "actor"), filepath.Join(dir, "layer.tar"), filepath.Join(dir, "actor.tar")
	harness.Local(t, "env", "CGO_ENABLED=0", "go", "build", "-ldflags=-s -w", "-o", program, "./internal/actor").Must()
	write(t, filepath.Join(dir, day.ImageFile), "by the image")
	write(t, filepath.Join(dir, day.ImageFile+".2"), "by the image") // no task removes it: Docker would fill an empty volume again
	harness.Local(t, "tar", "-C", dir, "-cf", files, "actor", "var").Must()
	config := &oci.ConfigFile{OS: "linux", Architecture: runtime.GOARCH, RootFS: oci.RootFS{Type: "layers"},
		Config: oci.Config{Entrypoint: []string{"/actor"}}}
	image, err := mutate.ConfigFile(empty.Image, config)
	harness.Must(t, err)
	layer, err := tarball.LayerFromFile(files)
	harness.Must(t, err)
	image, err = mutate.AppendLayers(image, layer)
	harness.Must(t, err)
	harness.Must(t, tarball.WriteToFile(archive, name.MustParseReference(day.Image), image))
	return archive
}
