package compose

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/manifest"
)

// Build is the key build of a service, in the terms of docker build, podman build and buildah build.
type Build struct {
	// Service is the name of the service in the cluster, and Image that of its image.
	Service, Image string
	// IsUnnamed is set if the service has no key image, so that no registry has the image.
	IsUnnamed bool
	// IsAlways is set for the pull policy build.
	IsAlways bool
	// Pull pulls the base images again.
	Pull bool
	// Context is a directory or a URL. Inline is the text of the Dockerfile, unless Flags name one.
	Context, Inline string
	Flags           []string
	// Env has the values of secrets that come from variables, like os.Environ.
	Env []string
	// Tags are further names in the builder. Platforms, if not empty, are the only ones that can be built.
	Tags, Platforms []string
	// Bases are the services whose images are additional contexts, by the name of the context.
	Bases map[string]string
	// DependsOn are the services that this one depends on, directly or through others.
	DependsOn []string
	// Path is that of the warning among Project.Warnings which says that the image is not built.
	Path string
	// Warnings and Problems matter only to somebody who builds.
	Warnings, Problems []manifest.Problem
}

// image returns the image of a service, or the one that docker compose would build.
func (c *serviceConverter) image() string {
	if c.in.Build == nil {
		return c.in.Image
	}
	image, here := cmp.Or(c.in.Image, strings.ToLower(c.project.Name+"-"+c.in.Name)), at("services", c.in.Name, "build")
	c.warnMinor(here, "the image %s is built and sent only by warrenctl apply --build, or compose up --build: warrenctl help build", image)
	in := c.in.Build
	b := Build{Service: c.name(c.in.Name), Image: image, IsUnnamed: c.in.Image == "", IsAlways: c.in.PullPolicy == types.PullPolicyBuild,
		Context: in.Context, Inline: in.DockerfileInline, Flags: buildFlags(in), Tags: in.Tags, Platforms: in.Platforms,
		Pull: in.Pull, Bases: map[string]string{}, DependsOn: c.allDependencies(), Path: c.sources.problem(here, "").Path}
	for _, name := range meta.SortedKeys(in.AdditionalContexts) {
		if base, ok := strings.CutPrefix(in.AdditionalContexts[name], types.ServicePrefix); ok {
			b.Bases[name] = c.name(base)
		} else {
			b.Flags = append(b.Flags, "--build-context="+name+"="+in.AdditionalContexts[name])
		}
	}
	c.buildSecrets(&b, here)
	for _, x := range []ignored{
		{"isolation", in.Isolation != "", "it is for Windows"},
		{"provenance", in.Provenance != "" && in.Provenance != "false", "no attestation is sent to the cluster"},
		{"sbom", in.SBOM != "" && in.SBOM != "false", "no attestation is sent to the cluster"},
	} {
		if x.matters {
			b.Warnings = append(b.Warnings, c.sources.problem(slices.Concat(here, at(x.key)), "is left out: %s", x.why))
		}
	}
	if strings.Contains(image, "@") {
		b.Problems = append(b.Problems, c.sources.problem(at("services", c.in.Name, "image"), "has a digest, which no build can be given"))
	}
	if strings.HasPrefix(b.Context, "-") { // Compose makes no absolute path of a text with :// in it
		b.Problems = append(b.Problems, c.sources.problem(slices.Concat(here, at("context")), "is neither a directory nor a URL"))
	}
	c.builds = append(c.builds, b)
	return image
}

func (c *serviceConverter) allDependencies() (names []string) {
	for next := meta.SortedKeys(c.in.DependsOn); len(next) > 0; next = next[1:] {
		if name := c.name(next[0]); !slices.Contains(names, name) {
			names, next = append(names, name), append(next, meta.SortedKeys(c.project.Services[next[0]].DependsOn)...)
		}
	}
	return names
}

func (c *serviceConverter) buildSecrets(b *Build, here []string) {
	here = slices.Concat(here, at("secrets"))
	for _, use := range c.in.Build.Secrets {
		secret, flag := c.project.Secrets[use.Source], "--secret=id="+cmp.Or(use.Target, use.Source)
		switch value, isSet := c.project.Environment[secret.Environment]; {
		case secret.File != "":
			b.Flags = append(b.Flags, flag+",src="+secret.File)
		case isSet:
			name := "WARREN_SECRET_" + secret.Environment // under its own name it could steer the builder, as DOCKER_HOST does
			b.Flags, b.Env = append(b.Flags, flag+",env="+name), append(b.Env, name+"="+value)
		default:
			b.Problems = append(b.Problems, c.sources.problem(here, "%s needs a file, or an environment variable that is set", use.Source))
		}
		if use.UID+use.GID != "" || use.Mode != nil {
			b.Warnings = append(b.Warnings, c.sources.problem(here, "uid, gid and mode are left out: write them in RUN --mount"))
		}
	}
}

// buildFlags returns the flags for the keys that need nothing else of the project.
func buildFlags(in *types.BuildConfig) (flags []string) {
	add := func(flag string, values ...string) {
		for _, value := range values {
			if value != "" {
				flags = append(flags, "--"+flag+"="+value)
			}
		}
	}
	file := in.Dockerfile
	if isRelative := file != "" && !filepath.IsAbs(file); isRelative && filepath.IsAbs(in.Context) { // and so no URL
		file = filepath.Join(in.Context, file)
	}
	add("file", file)
	add("target", in.Target)
	add("network", in.Network)
	add("cache-from", in.CacheFrom...)
	add("cache-to", in.CacheTo...)
	add("no-cache-filter", in.NoCacheFilter...)
	add("allow", in.Entitlements...)
	add("add-host", slices.Sorted(slices.Values(in.ExtraHosts.AsList(":")))...)
	for _, name := range meta.SortedKeys(in.Args) {
		if value := in.Args[name]; value != nil {
			add("build-arg", name+"="+*value)
		}
	}
	for _, name := range meta.SortedKeys(in.Labels) {
		add("label", name+"="+in.Labels[name])
	}
	for _, name := range meta.SortedKeys(in.Ulimits) {
		u := in.Ulimits[name]
		add("ulimit", fmt.Sprintf("%s=%d:%d", name, cmp.Or(u.Soft, u.Single), cmp.Or(u.Hard, u.Single)))
	}
	for _, key := range slices.SortedFunc(slices.Values(in.SSH), func(a, b types.SSHKey) int { return strings.Compare(a.ID, b.ID) }) {
		add("ssh", strings.TrimSuffix(key.ID+"="+key.Path, "="))
	}
	if in.ShmSize > 0 {
		add("shm-size", strconv.FormatInt(int64(in.ShmSize), 10))
	}
	if in.Privileged {
		add("allow", "security.insecure")
	}
	if in.NoCache {
		flags = append(flags, "--no-cache")
	}
	return flags
}
