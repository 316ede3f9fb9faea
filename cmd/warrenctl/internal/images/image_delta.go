package images

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/host/images/registry"
)

func imageDeltaCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "delta", Usage: "publish deltas from earlier versions beside an image in its registry", ArgsUsage: "NAME",
		Description: "Run it after docker push. Nodes that have an earlier version then download only what has changed. " +
			"It needs no cluster, and uses the login of docker.",
		Flags: []cli.Flag{
			&cli.IntFlag{Name: "versions", Value: 5, Usage: "how many of the last versions of this tag, or of tags like it, get deltas"},
			&cli.StringSliceFlag{Name: "from", Usage: "`TAG` or digest of an earlier version, instead of the last ones"},
			&cli.StringFlag{Name: "registry-ca", Usage: "`FILE` with certificate authorities to trust for the registry"},
			&cli.BoolFlag{Name: "plain-http", Usage: "contact the registry without TLS"},
		},
		Action: func(c *cli.Context) error { return publishDeltas(p, c) },
	}
}

func publishDeltas(p *ctl.Program, c *cli.Context) error {
	request := registry.Publication{
		Image: c.Args().First(), From: c.StringSlice("from"), Versions: c.Int("versions"), PlainHTTP: c.Bool("plain-http"),
		OnSkipped: func(reason error) { p.Note("%s", ctl.Sanitize(reason.Error())) },
	}
	switch {
	case c.Args().Len() != 1:
		return ctl.WithHint(ctl.Usagef("delta: needs one image"), "warrenctl image delta REGISTRY/NAME:TAG")
	case c.IsSet("versions") && len(request.From) > 0:
		return ctl.Usagef("use either --from or --versions")
	case request.Versions < 1 || request.Versions > registry.MaxDeltaVersions:
		return ctl.Usagef("--versions must be from 1 to %d", registry.MaxDeltaVersions)
	}
	source, err := registry.New(registry.Config{Credentials: loginFile(), CA: c.String("registry-ca"), InheritEnv: true})
	if err != nil {
		return fmt.Errorf("--registry-ca: %w", err)
	}
	defer source.Close()
	var costs []registry.DeltaCost
	request.OnUpdate = func(cost registry.DeltaCost) { costs = append(costs, cost) }
	if err := source.PublishDeltas(c.Context, request); err != nil {
		err = fmt.Errorf("cannot publish deltas for %s: %w", request.Image, err)
		if errors.Is(err, http.ErrSchemeMismatch) {
			return ctl.WithHint(err, "--plain-http, if the registry has no TLS")
		}
		return err
	}
	for _, cost := range costs {
		p.Printf("from %s on %s: %s instead of %s\n", ctl.Sanitize(cost.From), ctl.Sanitize(cost.Platform),
			v1.Size(meta.Bytes(cost.With)), v1.Size(meta.Bytes(cost.Without)))
	}
	if len(costs) == 0 {
		p.Note("found no earlier version of %s, so there are no deltas", request.Image)
	}
	return nil
}

// loginFile returns the file with the user's logins: the one that podman is told to use, or else docker's.
func loginFile() string {
	home, _ := os.UserHomeDir() // public registries need no login
	dir := cmp.Or(os.Getenv("DOCKER_CONFIG"), filepath.Join(home, ".docker"))
	return cmp.Or(os.Getenv("REGISTRY_AUTH_FILE"), filepath.Join(dir, "config.json"))
}
