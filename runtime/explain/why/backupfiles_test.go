package why

import (
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

func TestBackupFiles(t *testing.T) {
	volume := func(on, to, reason string) string {
		return `Volume/db "spec": {"backup": {"every": "24h", ` + to + `}}, "status": {"node": "` + on + `", "made": true, ` +
			`"backup": {"time": OLD, "file": "/volumes/backups/old", "conditions": ` +
			`[{"type": "BackedUp", "status": "True", "reason": "` + reason + `", "transitionTime": OLD}]}}` + "\n"
	}
	holder := func(state, files string) string {
		return `Node/n2 "status": {"state": "` + state + `", "version": "0.2.6", "backupFiles": [` + files + "]}\n"
	}
	const (
		newer   = `{"data": "db-1", "path": "/volumes/backups/new", "time": NOW}`
		service = `Service/db "spec": {"mounts": [{"path": "/d", "volume": "db"}], "placement": {"constraints": ["node.name == n1"]}}`
		byHand  = `VolumeOperation/b "spec": {"volume": "db", "type": "Backup", "file": "/my files/db"}, "status": {"phase": "Succeeded"}`
	)
	onTarget := func(made string) string {
		return `BackupTarget/nas "status": {"url": "/x"}` + "\n" +
			`BackupSeries/s "spec": {"target": "nas", "url": "/x", "volume": "db", "volumeUID": 1, "node": "n1"}, ` +
			`"status": {"found": {"backups": 1, "time": ` + made + `}, "conditions": [{"type": "BackedUp", "status": "True"}]}`
	}
	orphaned := strings.Replace(onTarget("OLD"), `"n1"`, `"n9"`, 1)
	reassigned := strings.Replace(onTarget("OLD"), `"n1"`, `"n1", "sealedFrom": "new"`, 1)
	lostTarget := strings.Replace(onTarget("OLD"), `"n1"`, `"n1", "storedOn": "n9"`, 1)
	safe, lost := volume("n1", `"node": "n2"`, "BackedUp"), volume("n9", `"node": "n2"`, "BackedUp")
	for name, c := range map[string]struct {
		objects, says string
		good          bool
	}{
		"elsewhere":         {safe + holder("Ready", newer), "has its data on node n1\n", true},
		"own node":          {volume("n1", `"node": "n1"`, "BackedUp"), "on its own node n1", false},
		"same disk":         {volume("n1", `"directory": "/volumes/backups"`, "SameDisk"), "on the same disk", false},
		"removed node":      {safe, "n2, which was removed", false},
		"node down":         {safe + holder("Down", newer), "n2, which is down", false},
		"file gone":         {safe + holder("Ready", ""), "no longer on node n2", false},
		"after a recovery":  {lost + holder("Ready", newer), "restore db --from n2:/volumes/backups/new --node n2\n", true},
		"with a constraint": {lost + holder("Ready", newer) + service, "/new --node n1\n", true},
		"a newer target":    {lost + byHand + "\n" + onTarget("NOW"), "restore db --from nas --node n1\n", true},
		"an older target":   {lost + holder("Ready", newer) + onTarget("OLD"), "/new --node n2\n", true},
		"writer removed":    {lost + orphaned, "restore db --from nas --node n1\n", false},
		"writer replaced":   {lost + reassigned, "restore db --from nas --node n1\n", false},
		"target removed":    {lost + lostTarget, "no backup target reports", false},
		"all is lost":       {lost, "restore db --from DIR --node n1", false},
		"made by hand":      {lost + holder("Down", newer) + byHand, `--from '/my files/db' --node n1`, true},
	} {
		in := site(t, c.objects)
		x := health.Get[v1.Volume](&in, "db")
		answer, _ := Explain(in, x.Key())
		if got := strings.Join(answer.Lines(), "\n") + "\n"; !strings.Contains(got, c.says) {
			t.Errorf("%s: got %swant %q", name, got, c.says)
		}
		if good := !health.LastBackup(in, x).IsZero(); good != c.good {
			t.Errorf("%s: has a good backup = %t", name, good)
		}
	}
}
