package sitebackups

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

// otherClusters names the clusters whose backups a site finds where it has never backed up its state, or returns "".
// So neither a recovered site reports any, nor one that has backed up beside them before.
func (r *round) otherClusters(ctx context.Context, has repository.Inventory) string {
	s := r.Series
	isNew := len(has.Kept)+len(has.Foreign)+has.Unreadable+has.Archived == 0 && s.Status.Found.ID == ""
	isSettled := health.OtherClusterFinding(s) != "" || strings.HasPrefix(policy.UsersRequest(s.Spec.Request), health.AcceptLossPrefix)
	if s.Spec.Content != v1.BackupOfState || !isNew || isSettled {
		return ""
	}
	others, err := repository.OtherClusters(ctx, r.target, r.key.Series().Cluster)
	if err != nil { // a key may be limited to its own folder, and that must not stop the backups
		r.node.Log.Error(err, "cannot look for the backups of other clusters", "target", s.Spec.Target)
	}
	return repository.ShortList(others)
}

// CheckNamesakes is for a result of GrantFor whose volume has no backups. If other clusters have some of a volume
// with that name, it returns an error that says how to get them.
func (n *Node) CheckNamesakes(ctx context.Context, text []byte) error {
	g, err := parseGrant(text)
	if err != nil {
		return err
	}
	l, done, err := n.useLink(g, 0)
	if err != nil {
		return err
	}
	defer done()
	volume := g.Key.Series().Name
	newest, err := repository.Namesakes(ctx, l.targetFor(g), g.Key.Series())
	if err != nil {
		return fmt.Errorf("this cluster has no backups of volume/%s, and those of others cannot be listed: %w", volume, err)
	}
	if len(newest) == 0 {
		return nil
	}
	clusters := slices.SortedFunc(maps.Keys(newest), func(a, b string) int { return newest[b].Compare(newest[a]) })
	var found []string
	for _, id := range clusters {
		found = append(found, fmt.Sprintf("%s (until %s)", id, newest[id].UTC().Format(time.RFC3339)))
	}
	url, place, site := g.URL, "", "CLUSTER"
	if l.location.Kind == target.Node { // commands read it only as a directory
		url, place = cmp.Or(l.location.Path, "DATA_DIR/volumes/backups/repository"), " on node "+l.location.Host
	}
	if len(clusters) == 1 {
		site = clusters[0]
	}
	return fmt.Errorf("this cluster has no backups of volume/%s, but the target has those of cluster %s; "+
		"to restore one, run%s: warrenctl volume restore %[1]s --from '%[4]s' --site %[5]s --passphrase-file FILE; "+
		"to restore that whole site: %[6]s", volume, repository.ShortList(found), place, url, site, health.RestoreSiteCommands)
}
