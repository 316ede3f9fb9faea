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

// typeRules classifies the fields of one type. A limited user can set no field that it lacks.
type typeRules struct {
	confined string // separated by spaces. They affect only the project; their own fields are classified in turn.
	checked  map[string]rule
}

type rules = map[string]rule

// fields has every type in the specs of the writable kinds.
func fields() map[string]typeRules {
	secret, config := reference(v1.SecretKind, "secrets"), reference(v1.ConfigKind, "configs")
	service, namespace := reference(v1.ServiceKind, "services"), on((*check).namespace)
	privileged, hostNetwork := needs(string(v1.AllowPrivileged)), needs(string(v1.AllowHostNetwork))
	networks, image := each(on((*check).network)), on((*check).image)
	priority, eviction := on((*check).priority), on((*check).eviction)
	return map[string]typeRules{
		"ServiceSpec": {"replicas mode placement nodeLoss update dependsOn ports publishUnready nodePorts vip affinity egress dockerLabels",
			rules{"": on((*check).publishedPorts), "priority": priority, "eviction": eviction, "networks": networks,
				"aliases": each(on((*check).alias)), "taskAliases": each(on((*check).alias))}},
		"JobSpec": {"completions parallelism backoffLimit activeDeadlineSeconds ttlSecondsAfterFinished suspend placement " +
			"nodeLoss egress dependsOn",
			rules{"priority": priority, "eviction": eviction, "networks": networks, "debug": on((*check).debug)}},
		"CronJobSpec": {confined: "schedule timeZone node concurrencyPolicy suspend startingDeadlineSeconds " +
			"successfulJobsHistoryLimit failedJobsHistoryLimit jobTemplate"},
		"TaskTemplate": {"platform command args env envFrom expandEnv envTemplates workingDir user runAsGroup runAsNonRoot fsGroup " +
			"supplementalGroups hostname hostnameOrdinal domainname resources restart readiness startup liveness stopSignal " +
			"stopGracePeriod readOnlyRootFilesystem allowPrivilegeEscalation mounts init shmSize preStop initContainers sidecars " +
			"capabilities internal devices sysctls extraHosts dns tty stdin logging",
			rules{"": on((*check).rawSockets), "image": image, "imageCredentials": secret, "ulimits": on((*check).ulimits),
				"updateLock": needs(v1.GrantPriority), "apiSocket": needs(v1.GrantAPISocket), "labels": on((*check).taskLabels),
				"dockerSocket": needs(v1.GrantDockerSocket),
				"privileged":   privileged, "hostIPC": privileged, "hostPID": privileged, "deviceCgroupRules": privileged,
				"hostNetwork": hostNetwork, "lan": hostNetwork, "networkOf": namespace, "ipcOf": namespace, "pidOf": namespace}},
		"Container": {"name command args env workingDir user envFrom expandEnv runAsGroup runAsNonRoot limits mounts " +
			"readOnlyRootFilesystem capabilities devices tty", rules{"image": image}},
		"Mount": {"path tmpfs emptyDir hostPath sameOnAllNodes key optional readOnly writable uid gid mode onChange signal " +
			"template extract seed noCopy",
			rules{"": on((*check).hostMount), "volume": reference(v1.VolumeKind, "volumes"), "secret": secret, "config": config,
				"archiveImage": image, "share": refused("only Warren sets it")}},
		"EnvVar":        {"name value key", rules{"secret": secret}},
		"EnvSource":     {"name key field prefix optional", rules{"secret": secret, "config": config}},
		"VolumeSeed":    {"key follow", rules{"secret": secret}},
		"Dependency":    {"condition restart optional", rules{"service": service, "job": reference(v1.JobKind, "services")}},
		"Capabilities":  {"drop", rules{"add": each(on((*check).capability))}},
		"DeviceRequest": {"count shared path", rules{"class": granted("devices")}},
		"Resources":     {"limits reservations cpuset", rules{"cpuShares": on((*check).cpuShares)}},
		"ServicePort":   {confined: "port targetPort protocol publish hostPort"},
		"NodePort":      {confined: "targetPort hostPort hostIP count protocol publish"},
		"Limits":        {confined: "disk"},
		"ResourceList":  {confined: "cpu memory pids disk"},
		"Tmpfs":         {confined: "size percent"},
		"EmptyDir":      {confined: "name size"},
		"Restart":       {confined: "policy delay maxDelay maxAttempts window"},
		"Readiness":     {confined: "http tcp grpc exec image interval timeout retries startPeriod"},
		"HTTPCheck":     {confined: "path port headers tls"},
		"TCPCheck":      {confined: "port"},
		"GRPCCheck":     {confined: "port service"},
		"ExecCheck":     {confined: "command"},
		"PreStop":       {confined: "exec"},
		"DNS":           {"nameservers searches options", rules{"forwarders": each(on((*check).forwarder))}},
		"Logging":       {confined: "disabled maxSize maxFiles maxRate"},
		"Placement":     {confined: "constraints spread maxPerNode"},
		"NodeLoss":      {confined: "after action"},
		"Egress":        {confined: "mode allow"}, // it only narrows the cluster's closed ranges
		"Destination":   {confined: "to except ports"},
		"UpdateStep":    {confined: "percent pause"},
		"Update": {confined: "strategy parallelism delay order minHealthyTime progressDeadline monitor failureAction forwardOnly " +
			"maxFailureRatio steps standby"},

		"IngressSpec": {confined: "rules tls allowHTTP nodes trustedProxies accessLog"},
		"IngressRule": {"host path pathType port protocol allow redirect basicAuth forwardAuth rewrite requestHeaders stickyCookie " +
			"responseHeaders", rules{"": on((*check).ruleHost), "service": service,
			"ui": refused("only an admin can publish the page")}},
		"IngressTLS":          {"issuer acme", rules{"hosts": each(on((*check).host)), "secret": secret}},
		"ACME":                {"directory email", rules{"secret": secret}},
		"IngressBasicAuth":    {"key realm userHeader", rules{"secret": secret}},
		"IngressForwardAuth":  {"port path sendHeaders copyHeaders signIn", rules{"service": service}},
		"IngressAllow":        {confined: "addresses"},
		"IngressRedirect":     {confined: "regex to status permanent"},
		"IngressRewrite":      {confined: "stripPrefix regex replacement addPrefix"},
		"IngressHeaders":      {confined: "remove set"},
		"IngressStickyCookie": {confined: "name path maxAge secure httpOnly sameSite"},
		"NodeSelector":        {confined: "constraints"},

		"SecretSpec": {"", rules{"stringData": opaque, "data": opaque, "keys": opaque, "content": opaque}},
		"ConfigSpec": {confined: "data binaryData files"},

		"VolumeSpec": {"driver access retain size node perSlot snapshots backup standby path owner mode",
			rules{"adopt": on((*check).keptData), "slotOf": on((*check).ownVolume), "source": granted("shares"),
				"options": on((*check).mountOptions), "credentials": secret}},
		"VolumeBackup":     {"every keep node passphrase", rules{"directory": on((*check).hostPath)}},
		"BackupPassphrase": {"key", rules{"secret": secret}},
		"VolumeSnapshots":  {confined: "every keep"},
		"VolumeStandby":    {confined: "every node failover maxLoss leaseDuration"},
		"VolumeOperationSpec": {"type node file stopTasks renewals",
			rules{"volume": on((*check).ownVolume), "data": on((*check).keptData)}},

		"GitSourceSpec": {"ref path interval prune suspend verify windows timeZone healthTimeout onFailure decryption",
			rules{"url": on((*check).gitURL), "credentials": secret, "substitute": each(config),
				"confirm":           refused("a source of a project cannot put changes on trial"),
				"allowNodeSettings": refused("a source of a project cannot change the settings of nodes")}},
		"Decryption": {"", rules{"secret": secret}},
		"Window":     {confined: "days from to"},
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
