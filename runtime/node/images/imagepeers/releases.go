package imagepeers

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/bundle/release"
)

// upgradersBefore returns the nodes that fetch a release ahead of the asker. All get their orders at once, so they
// queue by name. Managers come first, because they fetch imported images in any case.
func (q *query) upgradersBefore() []string {
	if !release.IsOrdered(q.asker, q.image) {
		return nil
	}
	var fetching, refused []string
	for _, n := range q.queue() {
		if n == q.asker {
			break
		}
		if !release.IsOrdered(n, q.image) {
			continue
		}
		state := v1.UpgradeStateOf(n)
		if release.AwaitsImport(n) { // the import renews all orders, and its answer may lag behind the asker's
			state = v1.UpgradeFetching
		}
		switch state {
		case "", v1.UpgradeFetching, v1.UpgradeStaged:
			fetching = append(fetching, n.Metadata.Name)
		case v1.UpgradeRefused:
			refused = append(refused, n.Metadata.Name)
		}
	}
	// If a registry lacked the image, all have refused, and all try again when it arrives.
	if v1.UpgradeStateOf(q.asker) == v1.UpgradeRefused {
		return append(fetching, refused...)
	}
	return fetching
}

func (q *query) queue() []*v1.Node {
	var managers, workers []*v1.Node
	for _, name := range meta.SortedKeys(q.ready) {
		if n := q.ready[name]; isManager(n) {
			managers = append(managers, n)
		} else {
			workers = append(workers, n)
		}
	}
	return slices.Concat(managers, workers)
}
