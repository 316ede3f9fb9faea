package v1

import (
	_ "embed"
	"strings"
	"sync"

	"warren.io/warren/apis/meta"
)

// fields has the comments on kinds and fields, as generate.go collects them.
//
//go:embed fields.txt
var fields string

var docs = sync.OnceValue(func() meta.Docs {
	out := meta.Docs{}
	for line := range strings.Lines(fields) {
		name, text, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		out[name] = text
	}
	return out
})

// Outline describes the documents of a kind: all fields with type, default, comment and allowed values.
func Outline(k *meta.Kind) *meta.Field { return meta.Outline(k, docs()) }

// TypeSchema implements meta.TypeSchemer.
func (Env) TypeSchema() meta.TypeSchema {
	value := map[string]any{"type": []string{"string", "number", "boolean", "null"}}
	name := map[string]any{"type": "string", "pattern": envName().String()}
	pair := map[string]any{"type": "string", "pattern": "^[^= ]([^=]*[^= ])?="}
	text := map[string]any{"type": "string"}
	variable := map[string]any{"type": "object", "properties": map[string]any{"name": name, "value": value, "secret": text, "key": text}, "required": []string{"name"},
		"additionalProperties": false}
	secret := map[string]any{"type": "object", "properties": map[string]any{"secret": text, "key": text}, "required": []string{"secret", "key"}, "additionalProperties": false}
	return meta.TypeSchema{Name: "map of NAME: value or NAME: {secret, key}, or list of NAME=value, {name, value} or {name, secret, key}", Schema: map[string]any{"anyOf": []any{
		map[string]any{"type": "object", "propertyNames": map[string]any{"pattern": envName().String()}, "additionalProperties": map[string]any{"anyOf": []any{value, secret}}},
		map[string]any{"type": "array", "items": map[string]any{"anyOf": []any{pair, variable}}},
	}}}
}

// Bounds implements meta.Bounded.
func (*ServiceSpec) Bounds() map[string]map[string]any {
	return map[string]map[string]any{"replicas": {"minimum": 0, "maximum": MaxReplicas}}
}

// Bounds implements meta.Bounded.
func (*TaskTemplate) Bounds() map[string]map[string]any {
	return map[string]map[string]any{
		"image":      {"pattern": imageForm().String(), "maxLength": 400},
		"user":       {"pattern": userForm().String()},
		"hostname":   {"pattern": hostnameForm().String(), "maxLength": maxHostname},
		"workingDir": {"pattern": "^/"},
		"stopSignal": {"enum": stopSignals},
		"command":    {"maxItems": MaxArgs},
		"args":       {"maxItems": MaxArgs},
		"labels":     meta.LabelBounds(),
		"sysctls":    {"propertyNames": map[string]any{"pattern": ownSysctls().String()}},
	}
}

// Bounds implements meta.Bounded.
func (*Restart) Bounds() map[string]map[string]any {
	return map[string]map[string]any{"maxAttempts": {"minimum": 0}}
}

// Bounds implements meta.Bounded.
func (*ResourceList) Bounds() map[string]map[string]any {
	return map[string]map[string]any{"pids": {"minimum": 0}}
}

// containerHints maps the names that Kubernetes and Compose have for fields of a container.
func containerHints() map[string]string {
	return map[string]string{
		"cap_add": "capabilities.add", "cap_drop": "capabilities.drop", "entrypoint": "command", "cmd": "args", "environment": "env", "workdir": "workingDir",
		"envFrom": "write env: {NAME: {secret: SECRET, key: KEY}}, or mount the Config: warrenctl help secrets", "env_file": "write its lines below env",
		"readOnly": "readOnlyRootFilesystem", "read_only": "readOnlyRootFilesystem", "volumeMounts": "mounts", "volumes": "mounts", "tmpfs": "mounts",
		"secrets": "mounts", "configs": "mounts",
		"securityContext": "use user, capabilities and readOnlyRootFilesystem instead",
	}
}

// FieldHints implements meta.FieldHinter.
func (*ServiceSpec) FieldHints() map[string]string {
	all := containerHints()
	for name, means := range map[string]string{
		"terminationGracePeriodSeconds": "stopGracePeriod", "gracePeriod": "stopGracePeriod", "stdin_open": "stdin", "lifecycle": "preStop",
		"livenessProbe": "liveness", "readinessProbe": "readiness", "startupProbe": "startup", "healthcheck": "readiness",
		"imagePullSecrets": "imageCredentials", "hostAliases": "extraHosts", "dnsConfig": "dns", "dns_search": "dns.searches", "dns_opt": "dns.options",
		"network_mode": "hostNetwork", "restartPolicy": "restart.policy", "nodeSelector": "placement.constraints",
		"mem_limit": "resources.limits.memory", "cpus": "resources.limits.cpu", "pids_limit": "resources.limits.pids", "mem_reservation": "resources.reservations.memory",
		"pids": "resources.limits.pids", "pid": "hostPID", "ipc": "hostIPC",
		"scale": "replicas", "expose": "ports", "links": "dependsOn", "strategy": "update.strategy", "minReadySeconds": "update.minHealthyTime",
		"progressDeadlineSeconds": "update.progressDeadline", "update_config": "update",
		"revisionHistoryLimit": "ten revisions are kept; leave it out",
		"selector":             "a service finds its tasks without one; leave it out",
		"containers":           "the fields of the first container belong directly in spec; others are sidecars",
		"template":             "its fields belong directly in spec",
		"deploy":               "its fields belong directly in spec: replicas, resources, update, placement",
		"container_name":       "tasks are named after their service; leave it out",
	} {
		all[name] = means
	}
	return all
}

// FieldHints implements meta.FieldHinter.
func (*Container) FieldHints() map[string]string {
	all := containerHints()
	all["resources"], all["mem_limit"], all["cpus"], all["pids_limit"] = "limits", "limits.memory", "limits.cpu", "limits.pids"
	for _, name := range []string{"restart", "restartPolicy", "stopSignal", "stopGracePeriod"} {
		all[name] = "it follows the service; leave it out"
	}
	for _, name := range []string{"readiness", "liveness", "startup", "readinessProbe", "livenessProbe", "startupProbe", "healthcheck"} {
		all[name] = "checks belong to the service; the command of a check reaches this container at localhost"
	}
	return all
}

// FieldHints implements meta.FieldHinter.
func (*Dependency) FieldHints() map[string]string { return map[string]string{"name": "service"} }

// FieldHints implements meta.FieldHinter.
func (*DeviceRequest) FieldHints() map[string]string {
	return map[string]string{"name": "class", "path": "class",
		"": "a node assigns devices to tasks by class: warrenctl help devices"}
}

// FieldHints implements meta.FieldHinter.
func (*PreStop) FieldHints() map[string]string { return map[string]string{"command": "exec.command"} }

// FieldHints implements meta.FieldHinter.
func (*Readiness) FieldHints() map[string]string {
	return map[string]string{
		"httpGet": "http", "tcpSocket": "tcp", "test": "exec.command", "command": "exec.command", "path": "http.path",
		"port":                "it belongs to the kind of check: http: {port: 8080}, tcp: {port: 8080} or grpc: {port: 8080}",
		"initialDelaySeconds": "startPeriod", "periodSeconds": "interval", "timeoutSeconds": "timeout", "failureThreshold": "retries",
	}
}

// FieldHints implements meta.FieldHinter.
func (*Mount) FieldHints() map[string]string {
	return map[string]string{"mountPath": "path", "target": "path", "name": "volume", "source": "volume", "subPath": "key",
		"type": "name what is mounted in one of volume, secret, config, tmpfs and hostPath",
		"":     "write {volume: NAME, path: /PATH}"}
}

// FieldHints implements meta.FieldHinter.
func (*ServicePort) FieldHints() map[string]string {
	return map[string]string{"containerPort": "targetPort", "target": "targetPort", "nodePort": "hostPort", "published": "hostPort",
		"name": "ports have numbers only; leave it out",
		"":     "write {port: 80, targetPort: 8080}, and add publish: Cluster to open it on every node"}
}

const ipv4Pattern = `[0-9]+\.[0-9]+\.[0-9]+\.[0-9]+`

// Bounds implements meta.Bounded.
func (*Capabilities) Bounds() map[string]map[string]any {
	names := map[string]any{"type": "string", "pattern": "^(CAP_)?(" + AllCapabilities + "|" + strings.Join(capabilityNames, "|") + ")$"}
	return map[string]map[string]any{"add": {"items": names}, "drop": {"items": names}}
}

// Bounds implements meta.Bounded.
func (*DNS) Bounds() map[string]map[string]any {
	text := func(pattern string) map[string]any { return map[string]any{"type": "string", "pattern": pattern} }
	return map[string]map[string]any{
		"nameservers": {"items": text("^" + ipv4Pattern + "$"), "maxItems": MaxNameservers},
		"searches":    {"items": text(dnsNameForm().String()), "maxItems": MaxSearches},
		"options":     {"items": text(dnsOptionForm().String())},
	}
}

// Bounds implements meta.Bounded.
func (*DeviceRequest) Bounds() map[string]map[string]any {
	return map[string]map[string]any{"class": {"pattern": deviceClass().String() + "|" + cdiKind().String()}, "count": {"minimum": 0, "maximum": MaxDevices}}
}
