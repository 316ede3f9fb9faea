package volumes

import (
	"context"

	"github.com/urfave/cli/v2"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/host"
)

const aloneName = "alone"

func aloneFlag() cli.Flag {
	return &cli.BoolFlag{Name: aloneName, Usage: "leave out the volumes that a task writes together with this one; a database may then not start"}
}

func withAlone(c *cli.Context) context.Context { return host.WithAlone(c.Context, c.Bool(aloneName)) }

// volumeNames returns the names of the volumes with some IDs.
func volumeNames(ids []string) []string {
	return ctl.Collect(ids, func(id string) string {
		name, _ := v1.ParseDataID(id)
		return name
	})
}

func nameOf(v *v1.Volume) string { return v.Metadata.Name }
