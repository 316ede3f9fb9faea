// Package kubernetes converts Kubernetes manifests to objects of Warren, if each of their fields has an equivalent: a Deployment with
// its Service becomes a Service, a ConfigMap a Config, and a PersistentVolumeClaim a Volume. Otherwise it reports the fields with
// their lines.
package kubernetes

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

var (
	version = regexp.MustCompile(`^([a-z0-9.-]+/)?v[0-9]+((alpha|beta)[0-9]+)?$`)
	// workloads are the kinds that run containers. Files without any are not converted; package manifest explains what they are.
	workloads = map[string]bool{"Pod": true, "Deployment": true, "StatefulSet": true, "DaemonSet": true, "ReplicaSet": true}
)

// document is an object in a file.
type document struct {
	file       string
	kind, name string
	node       *yaml.Node
}

// Detect reports whether a text only has Kubernetes objects, with at least one workload.
func Detect(text []byte) bool {
	if !bytes.Contains(text, []byte("apiVersion")) {
		return false
	}
	runs := false
	all, err := documents(manifest.Text{Data: text})
	for _, d := range all {
		v := manifest.Child(d.node, "apiVersion")
		if v == nil || v.Value == meta.APIVersion || !version.MatchString(v.Value) || d.kind == "Service" && manifest.Child(manifest.Child(d.node, "spec"), "image") != nil {
			return false
		}
		runs = runs || workloads[d.kind]
	}
	return runs && err == nil
}

// Recognize reports whether a text only has objects of Kubernetes, with or without a workload, or is a Kustomization.
func Recognize(t manifest.Text) bool {
	all, err := documents(t)
	return err == nil && len(all) > 0 && !slices.ContainsFunc(all, func(d document) bool { return !d.isKubernetes() })
}

func (d document) isKubernetes() bool {
	if d.isKustomization() {
		return true
	}
	v := text(d.node, "apiVersion")
	if d.kind == "" || strings.HasPrefix(v, "warren.io/") || !version.MatchString(v) {
		return false
	}
	// A manifest of Warren with a mistake in its apiVersion is better explained by package manifest.
	spec := manifest.Child(d.node, "spec")
	_, ours := v1.Kinds.ByName(d.kind)
	return !ours || strings.Contains(v, "/") || d.kind == "Secret" && spec == nil || d.kind == "Service" && manifest.Child(spec, "image") == nil
}

func (d document) isKustomization() bool {
	return d.kind == "Kustomization" && strings.HasPrefix(text(d.node, "apiVersion"), "kustomize.config.k8s.io/") ||
		slices.Contains(kustomizationFiles, path.Base(filepath.ToSlash(d.file)))
}

var kustomizationFiles = []string{"kustomization.yaml", "kustomization.yml", "Kustomization"}

// Convert is Load with warnings about what has no effect here. The files are those that Recognize accepts.
func Convert(files []manifest.Text) (objects []meta.Object, warnings []manifest.Problem, err error) {
	objects, err = Load(files)
	return objects, nil, err
}

func documents(t manifest.Text) (all []document, err error) {
	for dec := yaml.NewDecoder(bytes.NewReader(t.Data)); ; {
		var n yaml.Node
		switch err := dec.Decode(&n); {
		case errors.Is(err, io.EOF):
			return all, nil
		case err != nil:
			return nil, err
		}
		list := n.Content
		if items := manifest.Child(n.Content[0], "items"); items != nil && strings.HasSuffix(text(n.Content[0], "kind"), "List") {
			list = items.Content
		}
		for _, n := range list {
			if n.Kind == yaml.MappingNode {
				all = append(all, document{file: t.Name, kind: text(n, "kind"), name: text(manifest.Child(n, "metadata"), "name"), node: n})
			}
		}
	}
}

func text(n *yaml.Node, name string) string {
	if n = manifest.Child(n, name); n != nil {
		return n.Value
	}
	return ""
}

// Load converts all documents in the files. Mistakes and fields without an equivalent are returned as *manifest.Problems.
func Load(files []manifest.Text) ([]meta.Object, error) {
	c := &converter{configs: map[string]*v1.Config{}, secrets: map[string]*v1.Secret{}}
	var all []document
	for _, f := range files {
		some, err := documents(f)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name, err)
		}
		all = append(all, some...)
	}
	slices.SortStableFunc(all, func(a, b document) int { return rank(a) - rank(b) })
	for _, d := range all {
		c.convert(d)
	}
	for _, w := range c.workloads {
		c.add(w.document, w.service)
	}
	if len(c.problems) > 0 {
		slices.SortStableFunc(c.problems, func(a, b manifest.Problem) int { return cmp.Or(strings.Compare(a.File, b.File), a.Line-b.Line) })
		more := max(len(c.problems)-manifest.MaxShown, 0)
		return nil, &manifest.Problems{List: c.problems[:len(c.problems)-more], More: more}
	}
	return c.objects, nil
}

// rank returns the order of conversion: objects that others refer to come first.
func rank(d document) int {
	switch {
	case workloads[d.kind]:
		return 1
	case d.kind == "Service":
		return 2
	}
	return 0
}

type converter struct {
	objects   []meta.Object
	problems  []manifest.Problem
	workloads []*workload
	configs   map[string]*v1.Config
	secrets   map[string]*v1.Secret
	at        document // the current document
}

func (c *converter) convert(d document) {
	c.at = d
	switch {
	case workloads[d.kind]:
		c.workload(d)
	case d.kind == "Service":
		c.service(d)
	case d.kind == "ConfigMap":
		o := meta.New[v1.Config](d.name)
		c.top(&o.Metadata, fields{"data": into(c, &o.Spec.Data), "binaryData": func(n *yaml.Node, path string) { o.Spec.BinaryData = blobs[v1.Blob](c, n, path) }, "immutable": nil})
		c.configs[d.name] = o
		c.add(d, o)
	case d.kind == "Secret":
		o := meta.New[v1.Secret](d.name)
		c.top(&o.Metadata, fields{"stringData": into(c, &o.Spec.StringData.Values), "data": func(n *yaml.Node, path string) { o.Spec.Data.Values = blobs[[]byte](c, n, path) },
			"type": nil, "immutable": nil})
		c.secrets[d.name] = o
		c.add(d, o)
	case d.kind == "PersistentVolumeClaim":
		o := meta.New[v1.Volume](d.name)
		c.top(&o.Metadata, fields{"spec": func(n *yaml.Node, path string) { c.claim(o, n, path) }})
		c.add(d, o)
	default:
		c.refuse(d.node, "kind", "%s has no equivalent here: warrenctl help kubectl", d.kind)
	}
}

// top converts an object: its metadata, and the fields of its kind.
func (c *converter) top(m *meta.Metadata, own fields) {
	own["apiVersion"], own["kind"], own["status"] = nil, nil, nil
	own["metadata"] = func(n *yaml.Node, path string) {
		c.read(n, path, fields{"name": nil, "labels": into(c, &m.Labels), "annotations": nil, "creationTimestamp": nil, "uid": nil, "resourceVersion": nil, "generation": nil,
			"managedFields": nil, "selfLink": nil, "namespace": nil})
	}
	c.read(c.at.node, "", own)
}

// add validates an object and adds it.
func (c *converter) add(d document, o meta.Object) {
	whole := o.Clone()
	whole.SetDefaults()
	var wrong meta.Problems
	if len(c.problems) == 0 { // otherwise it is a consequence of other problems
		whole.Validate(&wrong)
	}
	for _, p := range wrong.List {
		c.problems = append(c.problems, manifest.Problem{File: d.file, Line: d.node.Line, Object: d.kind + "/" + d.name, Problem: p})
	}
	c.objects = append(c.objects, o)
}

func (c *converter) claim(o *v1.Volume, n *yaml.Node, path string) {
	var modes []string
	c.read(n, path, fields{"accessModes": into(c, &modes), "storageClassName": nil, "volumeName": nil, "volumeMode": nil,
		"resources": func(n *yaml.Node, path string) {
			c.read(n, path, fields{"requests": func(n *yaml.Node, path string) { c.read(n, path, fields{"storage": quantity(c, &o.Spec.Size)}) }})
		}})
	if slices.Contains(modes, "ReadWriteMany") {
		o.Spec.Access = v1.ManyWriters
	}
}
