package build

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
)

// builders are the programs that can build, in the order in which they are tried. They take the same flags.
var builders = []string{"docker", "podman", "buildah"}

// ErrNoBuilder means that this machine has no builder that works.
var ErrNoBuilder = errors.New("building needs docker, podman or buildah")

// BuilderFlag returns the flag that chooses the builder.
func BuilderFlag() cli.Flag {
	return &cli.StringFlag{Name: "builder", EnvVars: []string{"WARREN_BUILDER"},
		Usage: "build with this `PROGRAM`: docker, podman or buildah, or a path to one (default: the first that works)"}
}

// builder is the name or the path of one of the builders.
type builder string

// findBuilder returns the chosen builder, or else the first that answers. A docker without a daemon is common.
func findBuilder(p *ctl.Program, ctx context.Context, chosen string) (builder, error) {
	candidates := builders
	if chosen != "" {
		if candidates = []string{chosen}; !slices.Contains(builders, builder(chosen).name()) {
			return "", ctl.Usagef("--builder %s: want docker, podman or buildah, or a path to one", chosen)
		}
	}
	var causes string
	for _, name := range candidates {
		err := builder(name).run(ctx, nil, "images", "--quiet")
		switch host := p.Getenv("DOCKER_HOST"); {
		case err == nil:
			return builder(name), nil
		case errors.Is(err, exec.ErrNotFound):
			err = errors.New(name + " is not in PATH")
		case builder(name).talksToWarren(ctx):
			return "", ctl.WithHint(errors.New("DOCKER_HOST or docker's context points at Warren's own socket, which cannot build"),
				"unset DOCKER_HOST, or docker context use default; or choose another builder with --builder")
		case name == "docker" && host != "" && ctx.Err() == nil: // it may be left from a docker-socket that has ended
			p.Note("warning: docker does not work with DOCKER_HOST=%s", host)
		}
		causes += "\n" + err.Error()
	}
	return "", cmp.Or(ctx.Err(), fmt.Errorf("%w%s", ErrNoBuilder, causes))
}

func (b builder) name() string { return strings.TrimSuffix(filepath.Base(string(b)), ".exe") }

// talksToWarren reports whether the builder's engine is the socket of warrenctl docker-socket.
func (b builder) talksToWarren(ctx context.Context) bool {
	platform, _ := b.command(ctx, "version", "--format={{.Server.Platform.Name}}").Output() // other builders may fail
	return strings.TrimSpace(string(platform)) == "Warren"
}

// dialect is what the builders do not agree on.
type dialect struct {
	// loads is set for buildx, whose drivers may keep a result only in their cache. The others refuse the flag --load.
	loads bool
	// hasContexts is set unless the builder is Docker's classic one.
	hasContexts bool
	// isBuildah is set for podman, too.
	isBuildah bool
}

// dialect asks docker, which may be any of them.
func (b builder) dialect(ctx context.Context) dialect {
	if b.name() != "docker" {
		return dialect{hasContexts: true, isBuildah: true}
	}
	help, _ := b.command(ctx, "build", "--help").Output() // if it fails, so will the build
	has := func(flag string) bool { return slices.Contains(strings.Fields(string(help)), flag) }
	return dialect{loads: has("--load"), hasContexts: has("--build-context"), isBuildah: has("--layers")}
}

// translate returns flags as the builder takes them. Buildah keeps its cache in a repository, under tags of its own, and
// knows no other kind. The Compose specification says to ignore a cache that a builder does not support.
func (d dialect) translate(flags []string) (out []string) {
	for _, flag := range flags {
		name, cache, _ := strings.Cut(flag, "=")
		if isCache := name == "--cache-from" || name == "--cache-to"; !isCache || !d.isBuildah {
			out = append(out, flag)
		} else if repository := repositoryOf(cache); repository != "" {
			out = append(out, name+"="+repository)
		}
	}
	return out
}

// repositoryOf returns that of a cache like NAME:TAG or type=registry,ref=NAME:TAG, or "" for one that is in no registry.
func repositoryOf(cache string) string {
	for option := range strings.SplitSeq(cache, ",") {
		if ref, ok := strings.CutPrefix(option, "ref="); ok {
			cache = ref
		}
	}
	named, err := reference.ParseNormalizedNamed(cache)
	if err != nil {
		return ""
	}
	return reference.FamiliarName(named)
}

// idOf returns the ID of the image that has a tag now.
func (b builder) idOf(ctx context.Context, tag string) (string, error) {
	var listed strings.Builder
	err := b.run(ctx, &listed, "images", "--quiet", "--no-trunc", tag)
	ids := slices.Compact(strings.Fields(listed.String())) // some print a line for each name of the image
	if err != nil || len(ids) != 1 {
		return "", errors.Join(fmt.Errorf("%s has not kept the image that it has built", b.name()), err)
	}
	return strings.TrimPrefix(ids[0], "sha256:"), nil
}

// stopTimeout is how long an interrupted builder may take to remove its containers.
const stopTimeout = 10 * time.Second

func (b builder) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, string(b), args...)
	// These are variables and not flags, since docker may be a link to podman. The format OCI would drop HEALTHCHECK.
	cmd.Env = append(os.Environ(), "BUILDAH_FORMAT=docker", "BUILDAH_LAYERS=true", "BUILDX_NO_DEFAULT_ATTESTATIONS=1")
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, stopTimeout
	return cmd
}

// run runs a command whose messages matter only if it fails. out may be nil.
func (b builder) run(ctx context.Context, out io.Writer, args ...string) error {
	var said strings.Builder
	cmd := b.command(ctx, args...)
	cmd.Stdout, cmd.Stderr = out, &said
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s %s: %w", b.name(), args[0], errors.Join(err, lastLine(said.String())))
	}
	return nil
}

func lastLine(text string) error {
	if text = strings.TrimSpace(text); text == "" {
		return nil
	}
	return errors.New(text[strings.LastIndexByte(text, '\n')+1:])
}

// save writes the image with an ID or a tag to an empty file, as docker save does.
func (b builder) save(ctx context.Context, image string, to *os.File) error {
	if b.name() == "buildah" {
		return b.run(ctx, nil, "push", "--quiet", image, "docker-archive:"+to.Name())
	}
	return b.run(ctx, to, "save", image) // Docker as a snap can open few directories
}
