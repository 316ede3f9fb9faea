package volumes

import (
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/store"
)

func volumeConvertCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "convert", Usage: "move a volume on ext4 into a pool, where copies read only what has changed",
		ArgsUsage: "VOLUME", Action: p.Action(convertVolume),
		Description: "The node copies the data while the tasks run, and stops them while it reads the files that have changed\n" +
			"meanwhile. The disk needs room for that copy. An interruption or a power cut loses nothing.",
		Flags: []cli.Flag{&cli.DurationFlag{Name: "timeout", Value: 6 * time.Hour, Usage: ctl.InTotal}},
	}
}

func convertVolume(p *ctl.Program, c *cli.Context) error {
	name, err := onlyVolumeArg(c)
	if err != nil {
		return err
	}
	s, x, err := dialSite(p, c)
	if err != nil {
		return err
	}
	v := resource.Named(x.volumes, name)
	switch {
	case v == nil:
		return ctl.WithHint(fmt.Errorf("volume %q: %w", name, store.ErrNotFound), "warrenctl get volumes")
	case v.Spec.Remote():
		return v1.CheckOnNode(v)
	case v.Spec.PerSlot:
		return fmt.Errorf("volume %s has perSlot and no data of its own; name the volume of a slot, such as %[1]s-1", name)
	case !v.Status.Made:
		return fmt.Errorf("volume %s has no data yet; with a standby it starts in the pool", name)
	case slices.Contains([]v1.VolumeStorage{v1.StoragePool, v1.StorageReflink}, v.Status.Storage()):
		p.Printf("volume/%s unchanged: its copies already read only what has changed\n", name)
		return nil
	}
	p.Note("copying the data on node %s; the tasks that use volume %s restart at the end", v.Status.Node, name)
	spec := v1.VolumeOperationSpec{Volume: name, Type: v1.OperationConvert, Node: v.Status.Node}
	if err := replaceData(p, c.Context, s, ctl.Timeout{Limit: c.Duration("timeout"), Total: true}, newOperation(spec)); err != nil {
		return fmt.Errorf("volume convert %s: %w", name, err)
	}
	p.Printf("volume/%s converted\n", name)
	return nil
}

// storageLine says what copies of a volume cost, where that matters.
func storageLine(v *v1.Volume) string {
	switch storage := v.Status.Storage(); {
	case v.Status.Conversion.Operation != 0:
		return "being converted"
	case storage == v1.StoragePool:
		return "in the node's automatic pool; copies read only what has changed"
	case storage == v1.StoragePlain && v.Spec.Standby.Every > 0:
		return "plain; each copy reads every changed file whole, until: warrenctl volume convert " + v.Metadata.Name
	}
	return ""
}
