package manifest

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
)

// kubernetesVersion matches versions of the Kubernetes API. workloads are its kinds that correspond to a Service here.
var (
	kubernetesVersion = regexp.MustCompile(`^([a-z0-9.]+/)?v[0-9]+((alpha|beta)[0-9]+)?$`)
	workloads         = map[string]bool{"Pod": true, "Deployment": true, "StatefulSet": true, "ReplicaSet": true, "ReplicationController": true, "DaemonSet": true}
)

// Messages about files of other programs.
const (
	ofKustomize = "is for kustomize: kubectl kustomize DIR | warrenctl apply -f -"
	tryConvert  = "; try warrenctl convert: warrenctl help kubectl"
	ofNomad     = "is a Nomad job: each of its tasks is a Service here, the count of its group the replicas: warrenctl help services"
)

// nomadJob matches the beginning of a job in HCL.
var nomadJob = regexp.MustCompile(`(?m)^[ \t]*job[ \t]+"[^"\n]+"[ \t]*\{`)

// foreignFormat returns why a document belongs to another program, and the node that shows it.
func foreignFormat(n *yaml.Node) (at *yaml.Node, why string) {
	kind, version := Child(n, "kind"), Child(n, "apiVersion")
	if kind == nil && version == nil {
		if services := Child(n, "services"); services != nil && services.Kind == yaml.MappingNode {
			return n, "is a Compose file: apply it by its own name, or write it as manifests with warrenctl convert: warrenctl help compose"
		}
		if key := mistypedServices(n); key != nil {
			return key, key.Value + ": unknown key; did you mean 'services', as in a Compose file?"
		}
		if job := Child(n, "job"); job != nil && job.Kind == yaml.MappingNode || Child(Child(n, "Job"), "TaskGroups") != nil {
			return n, ofNomad
		}
		if Child(n, "resources") != nil && (Child(n, "patches") != nil || Child(n, "namePrefix") != nil || Child(n, "images") != nil || len(n.Content) == 2) {
			return n, ofKustomize
		}
		return nil, ""
	}
	if kind == nil {
		if v := version.Value; (v == "v1" || v == "v2") && Child(n, "name") != nil && Child(n, "version") != nil {
			return n, "is part of a Helm chart: helm template DIR | warrenctl apply -f -"
		}
		return nil, ""
	}
	if version != nil && version.Value == meta.CustomAPIVersion {
		return nil, ""
	}
	if kind.Value == "Kustomization" {
		return kind, ofKustomize
	}
	_, ours := kinds.ByName(kind.Value)
	theirs := version != nil && kubernetesVersion.MatchString(version.Value) && version.Value != meta.APIVersion
	switch {
	case workloads[kind.Value]:
		return kind, "kind: a " + kind.Value + " of Kubernetes is a Service here, written more briefly" + tryConvert
	case theirs && kind.Value == "ConfigMap":
		return kind, "kind: a ConfigMap of Kubernetes is a Config here, with its data below spec; try warrenctl convert: warrenctl help secrets"
	case theirs && kind.Value == "Secret":
		return kind, "kind: a Secret of Kubernetes has its data below spec here; try warrenctl convert: warrenctl help secrets"
	case theirs && slices.Contains([]string{"Job", "CronJob", "Ingress", "CustomResourceDefinition"}, kind.Value):
		return kind, "kind: " + kind.Value + " is written in another form here; warrenctl apply and convert read that of Kubernetes: warrenctl help kubectl"
	case theirs && !ours && strings.HasPrefix(version.Value, "custom.warren."):
		return version, "apiVersion: a kind of your own has " + meta.CustomAPIVersion
	case theirs && kind.Value == "":
		return kind, "kind: has no value"
	case theirs && !ours:
		return kind, "kind: a " + kind.Value + " of Kubernetes cannot be read as it is" + tryConvert
	case theirs && kind.Value == "Service" && Child(Child(n, "spec"), "image") == nil:
		return kind, "kind: a Service of Kubernetes is a part of the Service here, its ports" + tryConvert
	}
	return nil, ""
}

// mistypedServices returns the key of a document that is almost the services of a Compose file, or nil.
func mistypedServices(n *yaml.Node) *yaml.Node {
	if n.Kind != yaml.MappingNode {
		return nil
	}
	isContainer := func(s *yaml.Node) bool { return Child(s, "image") != nil || Child(s, "build") != nil }
	for pair := range slices.Chunk(n.Content, 2) {
		key := pair[0].Value
		isClose := key != "services" && meta.Suggest(strings.ToLower(key), []string{"services"}) != ""
		if isClose && slices.ContainsFunc(pair[1].Content, isContainer) {
			return pair[0]
		}
	}
	return nil
}

// templateAction matches an action in a template of Helm or Ansible.
var templateAction = regexp.MustCompile(`\{\{-?\s*[.$"A-Za-z][^{}]*\}\}`)

// findTemplate returns the first action in a text and its line, or "".
func findTemplate(text []byte) (line int, found string) {
	at := templateAction.FindIndex(text)
	if at == nil {
		return 0, ""
	}
	return bytes.Count(text[:at[0]], []byte("\n")) + 1, string(text[at[0]:at[1]])
}

var (
	variable    = regexp.MustCompile(`\$\{[A-Za-z_][A-Za-z0-9_]*[^{}]*\}`)
	shellOption = regexp.MustCompile(`^-[a-z]*c$`)
)

// warnVariables warns about variables in texts, which docker compose and systemd would replace. It ignores commands for a shell and
// texts of several lines, where the task may replace them itself.
func (r *reader) warnVariables(file string, before int, o meta.Object, n *yaml.Node) {
	if r.Warn == nil || !r.variables || o == nil || isSecretOrConfig.MatchString("kind: "+o.Key().Kind) {
		return
	}
	spec := Child(n, "spec")
	script := usesShell(Child(spec, "command")) || usesShell(Child(spec, "args"))
	eachText(n, "", func(path string, text *yaml.Node) {
		found := variable.FindString(text.Value)
		if found == "" || strings.Contains(text.Value, "\n") || script && (strings.HasPrefix(path, "spec.command") || strings.HasPrefix(path, "spec.args")) {
			return
		}
		r.Warn(Problem{File: file, Line: min(before+text.Line, r.last), Object: nameOf(o), Problem: meta.Problem{Path: path,
			Reason: found + " is used literally; give it a value with --env-file, or with the substitute field of a GitSource"}})
	})
}

func usesShell(words *yaml.Node) bool {
	if words == nil {
		return false
	}
	return slices.ContainsFunc(words.Content, func(w *yaml.Node) bool { return shellOption.MatchString(w.Value) })
}
