package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// proven are the flags that no script in e2e/node/testdata uses, and the test with a real node that shows what each does.
var proven = map[string]string{
	"run --data-dir":                 "e2e/harness/node.go:StartAlone",
	"run --run-dir":                  "e2e/harness/node.go:StartAlone",
	"run --node-name":                "e2e/harness/node.go:StartAlone",
	"run --eviction":                 "e2e/node/fulldisk_test.go:TestEvictionOptOut",
	"run --device":                   "e2e/node/devices_test.go:TestDevices",
	"run --bundles":                  "e2e/node/bundles_test.go:TestBundles",
	"run --manifests":                "e2e/node/kiosk_test.go:TestKioskFollows",
	"run --manifests-on-failure":     "e2e/node/rollback_test.go:TestKioskHolds",
	"run --manifests-health-timeout": "e2e/node/rollback_test.go:TestKioskHolds",
	"run --manifests-decryption":     "e2e/node/sops_test.go:TestEncryptedFiles",
	"run --containerd":               "e2e/node/containerd_test.go:TestContainerdOfSomebodyElse",
	"run --registry-credentials":     "e2e/node/registry_test.go:TestRegistryCredentials",
	"run --registry-mirror":          "e2e/node/pull_test.go:TestMirrors",
	"run --pull-parallel":            "e2e/node/pull_test.go:TestPullLimits",
	"run --pull-rate":                "e2e/node/pull_test.go:TestPullLimits",
	"run --pull-window":              "e2e/node/pull_test.go:TestPullWindow",
	// What it does with the file: TestAuthoritiesAndMirrors in runtime/host/images/registry.
	"run --registry-ca":            "e2e/node/pull_test.go:TestRegistryFlagsAreChecked",
	"run --metrics-listen":         "e2e/node/api_test.go:TestHTTP",
	"run --release-keys":           "e2e/cluster/releases_e2e_test.go:TestReleasesWithoutLink",
	"run --reboot-command":         "e2e/cluster/nodeops_test.go:TestOperationsOnAWorker",
	"run --pprof":                  "e2e/node/debug_test.go:TestPprof",
	"run --images":                 "e2e/node/images_test.go:TestKioskWithoutNetwork",
	"run --image-gc-high":          "e2e/node/images_test.go:TestImageCollection",
	"run --image-gc-keep":          "e2e/node/images_test.go:TestOldImportsGo",
	"run --image-gc-low":           "e2e/node/images_test.go:TestImageCollection",
	"run --image-gc-min-age":       "e2e/node/images_test.go:TestImageCollection",
	"run --kept-logs-age":          "e2e/node/keptlogs_test.go:TestKeptLogs",
	"run --kept-logs-size":         "e2e/node/keptlogs_test.go:TestKeptLogs",
	"run --volume-pool":            "e2e/node/volume_pool_test.go:TestVolumePool",
	"run --backup-dir":             "e2e/node/backup_test.go:TestScheduledBackups",
	"run --backup-every":           "e2e/node/backup_test.go:TestScheduledBackups",
	"run --backup-keep":            "e2e/node/backup_test.go:TestScheduledBackups",
	"run --backup-passphrase-file": "e2e/node/backup_test.go:TestScheduledBackups",
	"recover --stop-unknown":       "e2e/node/backup_test.go:TestRecoverInPlace",
	"recover --without-disk":       "e2e/node/datadisk_test.go:TestBootWithoutVolumesDisk",
	"recover --accept-hardware":    "e2e/node/cloned_test.go:TestImageForManySites",
	"recover --alone":              "e2e/cluster/five_e2e_test.go:alonefrom",
	"recover --rehearse":           "e2e/cluster/siterecovery_e2e_test.go:TestRehearsal",
	"recover --take-over":          "e2e/cluster/restored_e2e_test.go:TestRestoredBesideTheSite",
	"recover --accept-loss":        "e2e/cluster/siterecovery_e2e_test.go:recoverAll",
	"recover --keep-node":          "e2e/cluster/siterecovery_e2e_test.go:TestSiteRecovery",
	"stop --tasks":                 "e2e/node/stop_test.go:TestStopTasks",
	"stop --all":                   "e2e/node/stopall_test.go:TestStopAll",
	"stop --containerd":            "e2e/node/containerd_test.go:TestContainerdOfSomebodyElse",
	"wait":                         "e2e/node/wait_test.go:TestWaitForTheNode",
	"wait --timeout":               "e2e/node/wait_test.go:TestWaitForTheNode",
	"wait --data-dir":              "e2e/node/stop_test.go:dirFlags",
	"wait --run-dir":               "e2e/node/stop_test.go:dirFlags",
	"reset --containerd":           "e2e/node/containerd_test.go:TestContainerdOfSomebodyElse",
	"run --unlock-key-file":        "e2e/cluster/sealed_e2e_test.go:TestSealedAuthority",
	"run --managers":               "e2e/cluster/renumbered_e2e_test.go:TestAllAddressesChange",
	"run --advertise":              "e2e/cluster/cluster_e2e_test.go:TestAdvertise",
	"run --lock-settings":          "e2e/node/livesettings_test.go:TestLiveSettings",
	"run --ipv6-publish":           "e2e/network/ipv6_e2e_test.go:TestIPv6",
	"run --ipv6-outbound":          "e2e/network/ipv6_e2e_test.go:TestIPv6",
	"run --direct-access":          "e2e/network/matrix_e2e_test.go:TestWhoReachesWhat",
	"run --bypass-firewall":        "e2e/network/published_e2e_test.go:TestUpgradeKeepsPortsOpen",
	"run --mesh-port":              "e2e/network/mesh_e2e_test.go:TestMesh",
	"run --mesh-key-age":           "e2e/network/mesh_e2e_test.go:TestKeys",
	"run --mesh-endpoint":          "e2e/network/mesh_e2e_test.go:TestMesh",
	"run --ingress-http-port":      "e2e/ingress/nodes_test.go:TestIngressFlags",
	"run --ingress-https-port":     "e2e/ingress/nodes_test.go:TestIngressFlags",
	"run --ingress-address":        "e2e/ingress/nodes_test.go:TestIngressFlags",
	"run --task-network":           "e2e/network/mesh_e2e_test.go:TestNetworks",
	"run --service-network":        "e2e/network/mesh_e2e_test.go:TestNetworks",
	"relay":                        "e2e/sites/link_test.go:TestRelayWithoutRoot",
	"relay --advertise":            "e2e/sites/link_test.go:TestRelayWithoutRoot",
	"relay --listen":               "e2e/sites/link_test.go:TestRelayWithoutRoot",
	"relay --data-dir":             "e2e/sites/link_test.go:TestRelayWithoutRoot",
	"relay --metrics-listen":       "e2e/sites/link_test.go:TestRelayWithoutRoot",
	"relay --log-format":           "e2e/sites/link_test.go:TestRelayWithoutRoot",
	"relay --log-level":            "e2e/sites/link_test.go:TestRelayWithoutRoot",
	"relay --reboot-timeout":       "e2e/sites/reboots_test.go:restartRelayWithTimeout",
	"relay --notify-dir":           "e2e/sites/office_test.go:startRelay",
	"relay --notify-format":        "e2e/sites/office_test.go:startRelay",
	"relay --notify-delay":         "e2e/sites/office_test.go:startRelay",
	"run --relay-token":            "e2e/sites/link_test.go:TestLifeOfALink",
	"check":                        "e2e/network/firewall_e2e_test.go:TestFirewalls",
	"check --output":               "e2e/network/firewall_e2e_test.go:TestFirewalls",
	"check --o":                    "e2e/network/firewall_e2e_test.go:TestFirewalls",
	"join":                         "e2e/cluster/cluster_e2e_test.go:TestWorkers",
	"join --no-run":                "e2e/cluster/join_e2e_test.go:TestJoinOnly",
	"join --token":                 "e2e/cluster/join_e2e_test.go:TestRefusedJoins",
}

// Every verb and flag of warren is used with a real node. Whoever adds one adds a script to e2e/node/testdata, or a test
// and its name to proven.
func TestEveryVerbAndFlagIsProven(t *testing.T) {
	used := usedInScripts(t)
	for _, c := range app().Commands {
		if !used[c.Name] && proven[c.Name] == "" {
			t.Errorf("%s: no script in e2e/node/testdata uses it", c.Name)
		}
		for _, f := range c.Flags {
			for _, n := range f.Names() {
				name := c.Name + " --" + n
				if (c.Name == "join" || c.Name == "check") && proven[name] == "" {
					name = "run --" + n // join goes on as run does, with what it was given; check examines the machine for it
				}
				file, function, _ := strings.Cut(proven[name], ":")
				text, err := os.ReadFile(filepath.Join("../..", file))
				switch {
				case used[name] && file != "":
					t.Errorf("%s: a script uses it; take it out of proven", name)
				case used[name]:
				case file == "":
					t.Errorf("%s: no script in e2e/node/testdata uses it, and no test is named in proven, covered_test.go", name)
				case err != nil || !strings.Contains(string(text), function+"(") || !strings.Contains(string(text), `"--`+n+`"`):
					t.Errorf("%s: %s does not show it (%v)", name, proven[name], err)
				}
			}
		}
	}
}

// usedInScripts are the verbs and flags in the lines "warren VERB FLAGS" and "starts FLAGS", which is warren run, that are not
// about being refused.
func usedInScripts(t *testing.T) map[string]bool {
	used := map[string]bool{}
	scripts, err := filepath.Glob("../../e2e/node/testdata/*.txtar")
	if err != nil || len(scripts) == 0 {
		t.Fatal("no scripts: ", err)
	}
	for _, s := range scripts {
		text, err := os.ReadFile(s)
		if err != nil {
			t.Fatal(err)
		}
		for l := range strings.Lines(string(text)) {
			words := strings.Fields(l)
			switch at := slices.Index(words, "warren"); {
			case len(words) > 0 && words[0] == "starts":
				words = append([]string{"run"}, words[1:]...)
			case at == 0 && len(words) > 1:
				words = words[1:]
			default:
				continue
			}
			used[words[0]] = true
			for _, w := range words[1:] {
				name, _, _ := strings.Cut(w, "=")
				used[words[0]+" "+name] = true
			}
		}
	}
	return used
}
