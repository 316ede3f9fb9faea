package projects

import (
	"reflect"
	"slices"
	"strings"
	"sync"

	v1 "warren.io/warren/apis/v1"
)

// shown has all fields of the reduced kinds and the excerpts by their type: those that a limited user sees, and the others.
var shown = map[string]struct{ yes, no string }{
	"ClusterSpec": {
		"id taskNetwork serviceNetwork heartbeat suspectAfter downAfter bootGrace authority leaveBehind allow acmeDirectories " +
			"rebalance rebalanceAfter keepImageVersions closedRanges",
		"dataKey apiAccess dockerAccess nodeSettings singleSignOn"},
	"ClusterStatus": {"authorities rotation epoch", "waiting turn dataKey relayTokens"},
	"NodeSpec":      {"unschedulable drain role managerMode", ""},
	"NodeStatus": {
		"os arch platforms hostname kernel version fallbackVersion features role address capacity devices deviceNames locked " +
			"diskFull diskFree poolObstacle stopped hostPaths state subnet conditions kept backupFiles ingress firewalled",
		"upgrade upgradeOrder reboot rebootOrder images imageOrders imageReports downloading identity trusts signer publicKey " +
			"endpoints sees sealKey fullVolumes diskFault volumesFault problems cannotRestart shortages homes hostData " +
			"settings blocked overlaps floatingAddresses"},
	"BackupSeriesSpec": {"target content volume volumeUID node storedOn every keep digest sealedFrom",
		"url epoch site bandwidth request hold sealed"},
	"BackupSeriesStatus": {"found sealedFrom digest conditions state", "request"},
}

// rule checks a field that is not zero, or with the name "" a whole struct.
type rule func(c *check, at string, value reflect.Value)

type rules = map[string]rule

// isConfined reports whether a field is tagged as one that affects only the project. Its own fields are classified in turn.
func isConfined(f reflect.StructField) bool { return f.Tag.Get("project") == "confined" }

// fields has the rules for the other fields in the specs of the writable kinds, by their type. A limited user can set no
// field that has neither the tag nor a rule.
func fields() map[string]rules {
	secret, config := reference(v1.SecretKind, "secrets"), reference(v1.ConfigKind, "configs")
	service, namespace := reference(v1.ServiceKind, "services"), on((*check).namespace)
	privileged, hostNetwork := needs(string(v1.AllowPrivileged)), needs(string(v1.AllowHostNetwork))
	networks, image := each(on((*check).network)), on((*check).image)
	priority, eviction := on((*check).priority), on((*check).eviction)
	return map[string]rules{
		"ServiceSpec": {"": on((*check).publishedPorts), "priority": priority, "eviction": eviction, "networks": networks,
			"aliases": each(on((*check).alias)), "taskAliases": each(on((*check).alias))},
		"JobSpec": {"priority": priority, "eviction": eviction, "networks": networks, "debug": on((*check).debug)},
		"TaskTemplate": {"": on((*check).rawSockets), "image": image, "imageCredentials": secret, "ulimits": on((*check).ulimits),
			"updateLock": needs(v1.GrantPriority), "apiSocket": needs(v1.GrantAPISocket), "labels": on((*check).taskLabels),
			"dockerSocket": needs(v1.GrantDockerSocket),
			"privileged":   privileged, "hostIPC": privileged, "hostPID": privileged, "deviceCgroupRules": privileged,
			"hostNetwork": hostNetwork, "lan": hostNetwork, "networkOf": namespace, "ipcOf": namespace, "pidOf": namespace},
		"Container": {"image": image},
		"Mount": {"": on((*check).hostMount), "volume": reference(v1.VolumeKind, "volumes"), "secret": secret, "config": config,
			"archiveImage": image, "share": refused("only Warren sets it")},
		"EnvVar":        {"secret": secret},
		"EnvSource":     {"secret": secret, "config": config},
		"VolumeSeed":    {"secret": secret},
		"Dependency":    {"service": service, "job": reference(v1.JobKind, "services")},
		"Capabilities":  {"add": each(on((*check).capability))},
		"DeviceRequest": {"class": granted("devices")},
		"Resources":     {"cpuShares": on((*check).cpuShares)},
		"DNS":           {"forwarders": each(on((*check).forwarder))},

		"IngressRule": {"": on((*check).ruleHost), "service": service,
			"ui": refused("only an admin can publish the page")},
		"IngressTLS":         {"hosts": each(on((*check).host)), "secret": secret},
		"ACME":               {"secret": secret},
		"IngressBasicAuth":   {"secret": secret},
		"IngressForwardAuth": {"service": service},

		"SecretSpec": {"stringData": opaque, "data": opaque, "keys": opaque, "content": opaque},

		"VolumeSpec": {"adopt": on((*check).keptData), "slotOf": on((*check).ownVolume), "source": granted("shares"),
			"options": on((*check).mountOptions), "credentials": secret},
		"VolumeBackup":        {"directory": on((*check).hostPath)},
		"BackupPassphrase":    {"secret": secret},
		"VolumeOperationSpec": {"volume": on((*check).ownVolume), "data": on((*check).keptData)},

		"GitSourceSpec": {"url": on((*check).gitURL), "credentials": secret, "substitute": each(config),
			"confirm":           refused("a source of a project cannot put changes on trial"),
			"allowNodeSettings": refused("a source of a project cannot change the settings of nodes")},
		"Decryption": {"secret": secret},
	}
}

// annotations are those of Warren that a limited user may set or change. A nil rule accepts any value.
var annotations = sync.OnceValue(func() rules {
	all := rules{
		v1.AnnotationImageVolumeOf:    on((*check).ownName),
		annotationAnonymousOf:         on((*check).ownName),
		"compose.warren.io/ingresses": on((*check).ownNames),
		v1.AnnotationKubernetes:       on((*check).origin),
		v1.AnnotationRestoredSources:  on((*check).restoredSources),
	}
	for name := range strings.FieldsSeq(`warren.io/project warren.io/limited warren.io/compose-project
		warren.io/aborted warren.io/paused warren.io/promoted warren.io/restarted-at warren.io/restarted-tasks warren.io/undone
		warren.io/undone-to warren.io/retry warren.io/image-volume-path warren.io/written-by warren.io/incoming-records
		warren.io/named-after warren.io/restored warren.io/restored-with warren.io/data-time
		manifests.warren.io/literal compose.warren.io/anonymous-volumes
		compose.warren.io/mode images.warren.io/healthcheck images.warren.io/pinned images.warren.io/pull-policy
		mounts.warren.io/create-host-paths network.warren.io/all-ports jobs.warren.io/resume
		kubernetes.warren.io/hook kubernetes.warren.io/hook-configs run.warren.io/session
		kubernetes.warren.io/network-policies kubernetes.warren.io/ordered-ready
		warren.io/sync-at warren.io/retry-at warren.io/compare-at warren.io/suspended warren.io/applied-revision
		warren.io/before-revision warren.io/bounds compose.warren.io/container-name compose.warren.io/expose
		warren.io/run-request compose.warren.io/runs-once`) {
		all[name] = nil
	}
	return all
})

func hasWord(words, word string) bool { return slices.Contains(strings.Fields(words), word) }

func jsonName(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	return name
}
