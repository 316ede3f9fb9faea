//go:build e2e

package node

import (
	"archive/tar"
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"warren.io/warren/e2e/harness"
)

// greeter needs no library, so gcc builds it for 386 as well. It opens a socket as Go and glibc do there, which the
// seccomp filter has to allow, and prints its platform.
const greeter = `
static long call(long number, long a, long b, long c) {
#ifdef __i386__
	__asm__ volatile("int $0x80" : "+a"(number) : "b"(a), "c"(b), "d"(c) : "memory");
#else
	__asm__ volatile("syscall" : "+a"(number) : "D"(a), "S"(b), "d"(c) : "rcx", "r11", "memory");
#endif
	return number;
}
void _start(void) {
	static const char text[] = "I am " PLATFORM ".\n";
#ifdef __i386__
	static long tcp[] = {2, 1, 0};
	if (call(102, 1, (long)tcp, 0) >= 0) call(4, 1, (long)text, sizeof text - 1);
	for (;;) call(29, 0, 0, 0);
#else
	static volatile long bits = 7;
	if (__builtin_popcountl(bits) == 3) call(1, 1, (long)text, sizeof text - 1);
	for (;;) call(34, 0, 0, 0);
#endif
}
`

func greeterImage(t *testing.T, platform string) (ggcr.Image, *ggcr.Platform) {
	t.Helper()
	path, target := filepath.Join(t.TempDir(), "greeter"), "-march=x86-64-v2"
	if platform == "linux/386" {
		target = "-m32"
	}
	gcc := exec.Command("gcc", target, "-O1", "-nostdlib", "-static", "-fno-pie", "-fno-stack-protector",
		`-DPLATFORM="`+platform+`"`, "-o", path, "-xc", "-")
	gcc.Stdin = strings.NewReader(greeter)
	if out, err := gcc.CombinedOutput(); err != nil {
		t.Fatalf("gcc: %v\n%s", err, out)
	}
	program, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var files bytes.Buffer
	archive := tar.NewWriter(&files)
	err = archive.WriteHeader(&tar.Header{Name: "greeter", Mode: 0o755, Size: int64(len(program))})
	_, written := archive.Write(program)
	p, invalid := ggcr.ParsePlatform(platform)
	if err := errors.Join(err, written, archive.Close(), invalid); err != nil {
		t.Fatal(err)
	}
	img, err := mutate.ConfigFile(empty.Image, &ggcr.ConfigFile{OS: p.OS, Architecture: p.Architecture, Variant: p.Variant,
		RootFS: ggcr.RootFS{Type: "layers"}, Config: ggcr.Config{Entrypoint: []string{"/greeter"}}})
	if err == nil {
		img, err = mutate.AppendLayers(img, static.NewLayer(files.Bytes(), types.DockerUncompressedLayer))
	}
	if err != nil {
		t.Fatal(err)
	}
	return img, p
}

// pushGreeters uploads an index with a variant for each platform.
func (s *testRegistry) pushGreeters(tag string, platforms ...string) {
	s.w.T.Helper()
	var index ggcr.ImageIndex = empty.Index
	for _, platform := range platforms {
		img, p := greeterImage(s.w.T, platform)
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: img, Descriptor: ggcr.Descriptor{Platform: p}})
	}
	ref, err := name.ParseReference(s.address + "/" + tag)
	if err == nil {
		err = remote.WriteIndex(ref, index, remote.WithTransport(s.w.Browser().Transport))
	}
	if err != nil {
		s.w.T.Fatal(err)
	}
}

func TestVariantsOfImages(t *testing.T) {
	t.Parallel()
	if runtime.GOARCH != "amd64" {
		t.Skip("the programs are for amd64 and 386")
	}
	w := harness.New(t).Add("a")
	s := newRegistry(w)
	old, _ := greeterImage(t, "linux/386")
	s.push("old:1", old)
	s.pushGreeters("modern:1", "linux/386", "linux/amd64/v2")
	s.pushGreeters("future:1", "linux/amd64/v5")
	s.pushGreeters("all:1", "linux/amd64/v2", "linux/386", "linux/amd64")
	w.StartAlone()
	w.AwaitReady()
	greets := func(service, platform string) {
		t.Helper()
		w.AwaitOutput(regexp.QuoteMeta("I am "+platform+"."), "logs", "service/"+service)
	}
	const quick = "stopGracePeriod: 0s\n"

	// The second task is placed by the platforms that the first has reported.
	w.Apply(service("old", imageLine("old:1")+quick+"replicas: 2"), "--wait")
	greets("old", "linux/386")
	w.Apply(service("modern", imageLine("modern:1")+quick+"replicas: 2"), "--wait")
	greets("modern", "linux/amd64/v2")

	imported, _ := greeterImage(t, "linux/amd64/v2")
	archive := filepath.Join(t.TempDir(), "imported.tar")
	if err := tarball.WriteToFile(archive, name.MustParseReference("warren.io/imported:1"), imported); err != nil {
		t.Fatal(err)
	}
	w.Ctl("image", "import", archive)
	w.Apply(service("imported", "image: warren.io/imported:1\n"+quick))
	greets("imported", "linux/amd64/v2")

	project := filepath.Join(t.TempDir(), "compose.yaml")
	text := "name: shop\nservices: {till: {image: '" + registryAddress + "/all:1', platform: linux/386, stop_grace_period: 0s}}\n"
	if err := os.WriteFile(project, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	w.Ctl("apply", "-f", project, "--wait")
	greets("shop-till", "linux/386")
	if list := w.Ctl("image", "list"); strings.Contains(list, "Incomplete") {
		t.Errorf("an image with only the variant that was asked for is incomplete:\n%s", list)
	}
	w.Apply(service("plain", imageLine("all:1")+quick))
	w.Apply(service("level", imageLine("all:1")+quick+"platform: linux/amd64/v2"))
	greets("plain", "linux/amd64")
	greets("level", "linux/amd64/v2")

	w.Apply(service("future", imageLine("future:1")))
	w.Apply(service("pi", imageLine("all:1")+"platform: linux/arm/v7"))
	for pending, want := range map[string]string{"future": "the image is made for linux/amd64/v5", "pi": "cannot run linux/arm/v7"} {
		w.AwaitOutput(regexp.QuoteMeta(want), "why", "service/"+pending)
	}
}
