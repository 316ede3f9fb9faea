package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// measureMove compares moving a volume in use to another node with cp -a, both until the data is on disk. All nodes share one disk and one
// machine's processors. Moved data is encrypted, which takes a processor twice as long as cp -a: 1.4 s for 1 GiB, both ends together. Tasks
// stop and start again, which takes as long for a small volume as for a large one. cp -a does neither.
func measureMove(ctx context.Context, b *bench) {
	all := b.startManagers(ctx, b.network())
	b.withData(all[0].volume(ctx, "db"), func(data, what string) string {
		var ratios []float64
		var still samples
		for i := range b.rounds(7, 3) {
			plain := timeCopy(ctx, data, filepath.Dir(all[0].host.DataDir))
			to := all[i%len(all)]
			if strings.HasPrefix(data, to.host.DataDir) {
				to = all[(i+1)%len(all)]
			}
			var stood time.Duration
			moved := timeSynced(data, func() { data, stood = all[0].move(ctx, "db", to) })
			ratios, still = append(ratios, plain.Seconds()/moved.Seconds()), append(still, stood)
		}
		b.report.add(row{Name: "speed of a move to another node beside cp -a, " + what, Value: median(ratios), Unit: "times", Samples: len(ratios)},
			row{Name: "no task runs for that", Value: milliseconds(still.median()), Unit: "ms", Samples: len(still), Note: "from the order to stop until the next one is ready"})
		return data
	})
}

// move returns the new path of a volume's data, and how long its service had no task.
func (n *node) move(ctx context.Context, volume string, to *node) (path string, still time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, 3*patience)
	defer cancel()
	v := meta.New[v1.Volume](volume)
	v.Spec.Node = to.host.Name
	var stops time.Time
	for batch := range n.Only(v1.VolumeKind.Name, v1.TaskKind.Name).Watch(ctx, n.put(ctx, v)) {
		check(batch.Err)
		for _, x := range batch.Changes {
			switch o := x.Object.(type) {
			case *v1.Volume:
				if o.Status.Move.Phase == v1.MoveStopping && stops.IsZero() {
					stops = time.Now()
				}
				if strings.HasPrefix(o.Status.Path, to.host.DataDir) {
					path = o.Status.Path
				}
			case *v1.Task:
				if path != "" && o.Spec.Node == to.host.Name && o.Status.Ready {
					return path, time.Since(stops)
				}
			}
		}
	}
	check(fmt.Errorf("the watch ended before the volume was on %s: %w", to.host.Name, ctx.Err()))
	return "", 0
}
