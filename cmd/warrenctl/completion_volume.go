package warrenctl

import (
	"context"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// volumeNames returns the candidates for arguments of volume: volumes, and snapshots of one.
func (t *completion) volumeNames() []string {
	all := t.objectNames(v1.VolumeKind)
	volume, _, at := strings.Cut(t.word, "@")
	restores := t.line.subcommand != nil && t.line.subcommand.Name == "restore" && len(t.line.positional) == 1
	if restores {
		volume = t.line.positional[0]
	}
	if !at && !restores {
		return all
	}
	var out []string
	for _, s := range t.snapshots(t.ctx, volume) {
		if restores {
			out = append(out, s.Name)
		} else {
			out = append(out, volume+"@"+s.Name)
		}
	}
	return out
}

func (t *completion) snapshots(ctx context.Context, volume string) []host.Snapshot {
	s, err := t.p.Dial(t.ClientFlags)
	if err != nil {
		return nil
	}
	all, _ := s.Host.ListSnapshots(ctx, volume)
	return all
}
