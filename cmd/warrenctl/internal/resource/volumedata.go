package resource

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/policy/health"
)

type noDataNotes struct{}

// WithoutDataNotes returns a context in which Delete does not say that data is kept, for a caller that removes it next.
func WithoutDataNotes(ctx context.Context) context.Context {
	return context.WithValue(ctx, noDataNotes{}, true)
}

// deletedVolumes describes what happens to the data of deleted volumes, and refuses to delete nodes with such data.
func deletedVolumes(ctx context.Context, s *client.Store, keys []meta.Key) (map[meta.Key][]string, error) {
	volumes := map[meta.Key]bool{}
	for _, key := range keys {
		if key.Kind == v1.NodeKind.Name {
			if err := CheckVolumeData(ctx, s, []meta.Key{key}); err != nil {
				return nil, err
			}
		} else if key.Kind == v1.VolumeKind.Name && ctx.Value(noDataNotes{}) == nil {
			volumes[key] = true
		}
	}
	there, err := VolumesAndNodes(ctx, s, len(volumes) > 0)
	out := map[meta.Key][]string{}
	for _, o := range OfKind(v1.VolumeKind, there) {
		if volumes[o.Key()] {
			out[o.Key()] = DeletedDataNotes(o.(*v1.Volume), there)
		}
	}
	return out, err
}

// CheckVolumeData refuses to remove nodes that have the data of volumes.
func CheckVolumeData(ctx context.Context, s *client.Store, keys []meta.Key) error {
	all, _, err := s.List(ctx)
	if err != nil {
		return err
	}
	left := slices.DeleteFunc(slices.Clone(all), func(o meta.Object) bool { return slices.Contains(keys, o.Key()) })
	afterwards := health.Input{Snapshot: control.NewSnapshot(v1.Kinds, left, 0), Now: time.Now()}
	for _, key := range keys {
		if key.Kind != v1.NodeKind.Name {
			continue
		}
		var lost, backups, promotable []string
		for _, v := range All[*v1.Volume](all) {
			standby := meta.Key{Kind: v1.NodeKind.Name, Name: v.Status.Standby.Node}
			_, hasCopy := v.Status.Standby.CopyTime(time.Time{})
			hasData := v.Status.Made && v.Status.Node == key.Name
			switch {
			case hasData && hasCopy && !slices.Contains(keys, standby):
				promotable = append(promotable, v.Metadata.Name)
			case hasData, hasCopy && standby == key && mayBeLost(v, all):
				lost = append(lost, fmt.Sprintf("%s (%s)", v.Metadata.Name, v1.Size(v.Status.Used)))
				if backup := why.DescribeLastBackup(afterwards, v); backup != "" {
					backups = append(backups, fmt.Sprintf("; %s has %s", v.Metadata.Name, backup))
				}
			}
		}
		if len(lost) > 0 {
			return ctl.WithHint(fmt.Errorf("node %s has the only copy of volumes, which would be lost: %s%s",
				key.Name, strings.Join(lost, ", "), strings.Join(backups, "")),
				"warrenctl node rm %s --%s", key.Name, LoseVolumesFlag)
		}
		if len(promotable) > 0 {
			return ctl.WithHint(fmt.Errorf("node %s has volumes whose standby has not taken over: %s", key.Name,
				strings.Join(promotable, ", ")), "warrenctl volume promote %s", promotable[0])
		}
	}
	return nil
}

// mayBeLost reports whether the data on a volume's own node is gone or out of reach.
func mayBeLost(v *v1.Volume, there []meta.Object) bool {
	n := nodeWithData(v, there)
	return n == nil || n.Status.State == v1.NodeDown || v1.DataMissing(v)
}

// VolumesAndNodes returns the volumes and nodes before some are deleted, if any are.
func VolumesAndNodes(ctx context.Context, s *client.Store, any bool) ([]meta.Object, error) {
	if !any {
		return nil, nil
	}
	all, _, err := s.Only(v1.VolumeKind.Name, v1.NodeKind.Name).List(ctx)
	return all, err
}

// DeletedDataNotes describes what happens to the data of a deleted volume and of the volumes of its slots.
func DeletedDataNotes(v *v1.Volume, there []meta.Object) (out []string) {
	if !v.Spec.PerSlot {
		if word := KeptDataText(v, nodeWithData(v, there)); word != "" {
			out = append(out, word)
		}
		return out
	}
	for _, own := range SlotVolumes(v, there) {
		word := KeptDataText(own, nodeWithData(own, there))
		switch {
		case word != "":
			word = ": " + word
		case own.Status.Made:
			word = ", with its data on node " + own.Status.Node
		}
		out = append(out, "volume/"+own.Metadata.Name+" is deleted with it"+word)
	}
	return out
}

// LoseVolumesFlag allows losing the data of volumes.
const LoseVolumesFlag = "yes-lose-volumes"

// KeptDataText says where the data of a deleted volume stays, if it does. Its node keeps it, if that still exists.
func KeptDataText(v *v1.Volume, n *v1.Node) string {
	at, name, node := v1.RetainedPath(v), v.Metadata.Name, v.Status.Node
	if at == "" {
		return ""
	}
	id := v1.DataID(name, v.Metadata.UID)
	again := fmt.Sprintf("; a new volume %s gets it back, and warrenctl volume rm --kept %s deletes it", name, id)
	switch ready := v.Status.Conditions.Find(v1.ConditionReady); {
	case n == nil:
		return fmt.Sprintf("node %s no longer belongs to the cluster; any data on its machine stays there in %s", node, path.Dir(v.Status.Path))
	case ready.Status == meta.False:
		return fmt.Sprintf("the data cannot be kept on node %s now: %s", node, ready.Message)
	case n.Status.State == v1.NodeDown:
		return fmt.Sprintf("the data will be kept on node %s, which is Down, in %s once it is back%s", node, at, again)
	default:
		return fmt.Sprintf("the data is kept on node %s in %s%s", node, at, again)
	}
}

// nodeWithData returns the node with the data of a volume, or nil.
func nodeWithData(v *v1.Volume, there []meta.Object) *v1.Node {
	return Find[*v1.Node](there, v.Status.Node)
}

// SlotVolumes returns the volumes of the slots of a volume with perSlot.
func SlotVolumes(v *v1.Volume, there []meta.Object) []*v1.Volume {
	return slices.DeleteFunc(Sorted[*v1.Volume](v1.VolumeKind, there), func(own *v1.Volume) bool {
		return own.Spec.SlotOf != v.Metadata.Name || !own.Metadata.Deleted.IsZero()
	})
}
