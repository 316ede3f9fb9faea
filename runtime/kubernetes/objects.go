package kubernetes

import (
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/unfilled"
)

// top converts an object: its metadata, and the fields of its kind.
func (c *converter) top(labels *map[string]string, own fields) {
	own["apiVersion"], own["kind"], own["status"] = readBefore, readBefore, descriptive
	if own["metadata"] == nil {
		own["metadata"] = c.metadata(labels)
	}
	c.read(c.at.node, "", own)
}

func (c *converter) metadata(labels *map[string]string) handler {
	return c.nested(c.metadataFields(labels))
}

func (c *converter) metadataFields(labels *map[string]string) fields {
	return fields{"name": readBefore, "namespace": readBefore, "labels": into(c, labels), "annotations": c.annotations,
		"generateName":      readBefore,
		"creationTimestamp": descriptive, "uid": descriptive, "resourceVersion": descriptive, "generation": descriptive,
		"managedFields": descriptive, "selfLink": descriptive, "finalizers": c.ignored("no controller of Kubernetes runs here")}
}

// annotations warns about all but the notes that Kubernetes and kubectl make for themselves.
func (c *converter) annotations(n *yaml.Node, path string) { c.otherAnnotations(n, path, nil) }

// otherAnnotations is like annotations, where some have been converted.
func (c *converter) otherAnnotations(n *yaml.Node, path string, converted fields) {
	var all map[string]string
	into(c, &all)(n, path)
	maps.DeleteFunc(all, func(key, value string) bool {
		if c.at.kind == "Service" && key == annotationScheme && value == "https" { // see warnOfUnusedSchemes
			return true
		}
		isOfHook := slices.Contains(hookKeys, key) || slices.Contains(weightKeys, key) && len(c.at.hooks(hookKeys...)) > 0
		if c.at.kind == "Job" && isOfHook && n == c.at.annotations() { // see markHook
			return true
		}
		if key == unfilled.Annotation && n == c.at.annotations() {
			return true
		}
		domain, _, _ := strings.Cut(key, "/")
		return converted[key] != nil || slices.Contains([]string{"kubectl.kubernetes.io", "deployment.kubernetes.io", "pv.kubernetes.io"}, domain)
	})
	if len(all) > 0 {
		c.warn(n, path, "have no effect here: %s", strings.Join(meta.SortedKeys(all), ", "))
	}
}

// namespace checks a Namespace, which needs no object here.
func (c *converter) namespace() {
	var labels map[string]string
	c.top(&labels, fields{"spec": c.nested(fields{"finalizers": descriptive})})
	c.namespaces[c.at.name] = labels
	if delete(labels, namespaceLabel); len(labels) > 0 && !c.hasPolicies {
		c.warn(c.at.node, "metadata.labels", "have no effect here: %s", strings.Join(meta.SortedKeys(labels), ", "))
	}
}

const mutable = "the next apply may change it"

func (c *converter) configMap(d document) {
	o := meta.New[v1.Config](qualify(d.namespace, d.name))
	c.top(&o.Metadata.Labels, fields{
		"data": into(c, &o.Spec.Data), "binaryData": blobs(c, &o.Spec.BinaryData), "immutable": c.ignored(mutable, "false"),
	})
	c.data[o.Key()] = o
	c.add(d, o)
}

func (c *converter) secret(d document) {
	o := meta.New[v1.Secret](qualify(d.namespace, d.name))
	c.top(&o.Metadata.Labels, fields{
		"stringData": into(c, &o.Spec.StringData.Values), "data": blobs(c, &o.Spec.Data.Values), "immutable": c.ignored(mutable, "false"),
		"type": func(n *yaml.Node, path string) { // other types only say which keys there are
			if n.Value == "kubernetes.io/service-account-token" {
				c.warn(n, path, "has no effect here: it gets no token, since %s", noRights)
			}
		}})
	for key := range o.Spec.StringData.Values {
		delete(o.Spec.Data.Values, key)
	}
	c.data[o.Key()] = o
	c.add(d, o)
}

// keysOf returns the keys of a Config or Secret that can become variables.
func keysOf(o meta.Object) []string {
	if s, ok := o.(*v1.Secret); ok {
		return append(meta.SortedKeys(s.Spec.StringData.Values), meta.SortedKeys(s.Spec.Data.Values)...)
	}
	return meta.SortedKeys(o.(*v1.Config).Spec.Data)
}

func hasKey(o meta.Object, key string) bool {
	if s, ok := o.(*v1.Secret); ok {
		_, text := s.Spec.StringData.Values[key]
		_, blob := s.Spec.Data.Values[key]
		return text || blob
	}
	return v1.HasKey(o, key)
}

func (c *converter) persistentVolumeClaim(d document) {
	o := meta.New[v1.Volume](qualify(d.namespace, d.name))
	c.top(&o.Metadata.Labels, fields{"spec": c.claim(o)})
	c.add(d, o)
}

// claim returns a handler for the spec of a PersistentVolumeClaim.
func (c *converter) claim(o *v1.Volume) handler {
	return c.nested(fields{
		"accessModes": c.each(func(_ int, n *yaml.Node, path string) {
			var mode string
			if choice(c, &mode, "ReadWriteOnce", "ReadWriteOncePod", "ReadOnlyMany", "ReadWriteMany")(n, path); mode == "ReadWriteMany" {
				o.Spec.Access = v1.ManyWriters
			}
		}),
		"storageClassName": c.ignored("the data is on the node that uses the volume first"),
		"volumeName":       func(n *yaml.Node, _ string) { o.Metadata.Annotate(manifest.AnnotationPersistentVolume, n.Value) },
		"volumeMode":       c.only("Filesystem"),
		"resources":        c.nested(fields{"requests": c.nested(fields{"storage": quantity(c, &o.Spec.Size)})}),
	})
}
