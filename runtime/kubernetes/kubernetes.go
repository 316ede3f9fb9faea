// Package kubernetes converts Kubernetes manifests to objects of Warren: a Deployment with its Services becomes a Service, a ConfigMap a
// Config, and a PersistentVolumeClaim a Volume; Jobs, CronJobs and Ingresses keep their kinds. Each field keeps its meaning, has no
// effect here and causes a warning, or is refused with its line.
package kubernetes

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/unfilled"
)

// Load is Convert without the warnings.
func Load(files []manifest.Text) ([]meta.Object, error) {
	objects, _, err := Convert(files)
	return objects, err
}

// Convert converts all documents in the files, which are those that Recognize accepts. Mistakes and fields without an equivalent are
// returned as *manifest.Problems. The result does not depend on a cluster: see KeepNames.
func Convert(files []manifest.Text) (objects []meta.Object, warnings []manifest.Problem, err error) {
	docs, warnings, err := ConvertDocuments(files)
	if len(docs) == 0 {
		return nil, warnings, err
	}
	return manifest.Objects(docs), warnings, nil
}

// ConvertDocuments is Convert, with the place from which each object was converted.
func ConvertDocuments(files []manifest.Text) (docs []manifest.Document, warnings []manifest.Problem, err error) {
	c := &converter{data: map[meta.Key]meta.Object{}, added: map[meta.Key]document{}, selectable: map[label][]*workload{},
		frontends: map[origin]frontend{}, configSums: map[meta.Key][]byte{}, priorities: newPriorityClasses(),
		declared: map[groupKind]bool{}, policies: map[string][]*networkPolicy{}, namespaces: map[string]map[string]string{}}
	var all []document
	for _, f := range files {
		some, err := documents(f)
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w", f.Name, err)
		}
		all = append(all, some...)
	}
	c.convertAll(all)
	if len(c.problems) > 0 {
		list := inOrder(c.problems)
		more := max(len(list)-manifest.MaxShown, 0)
		return nil, nil, &manifest.Problems{List: list[:len(list)-more], More: more}
	}
	for _, o := range c.objects {
		from := c.added[o.Key()]
		docs = append(docs, manifest.Document{Object: o, File: from.file, Line: from.node.Line})
	}
	return docs, inOrder(c.warnings), nil
}

func inOrder(all []manifest.Problem) []manifest.Problem {
	slices.SortStableFunc(all, func(a, b manifest.Problem) int { return cmp.Or(strings.Compare(a.File, b.File), a.Line-b.Line) })
	return all
}

type converter struct {
	objects            []meta.Object
	problems, warnings []manifest.Problem
	workloads          []*workload
	selectable         map[label][]*workload        // by each label of their pods
	data               map[meta.Key]meta.Object     // the Configs and Secrets in the files
	configSums         map[meta.Key][]byte          // of the Configs that hooks use
	policies           map[string][]*networkPolicy  // by namespace
	namespaces         map[string]map[string]string // their labels
	pods               []*workload                  // the workloads, and those of jobs
	hasPolicies        bool
	frontends          map[origin]frontend
	priorities         priorityClasses
	hasPods            bool              // the files have a workload or a job
	writtenPaths       map[string]string // of the rules of Ingresses, by route
	usedSchemes        map[origin]bool   // the Services whose annotationScheme has an effect
	added              map[meta.Key]document
	declared           map[groupKind]bool // by the definitions in the files
	at                 document           // the current document
	spent              int                // of maxVariables
}

func (c *converter) convertAll(all []document) {
	slices.SortStableFunc(all, func(a, b document) int { return rank(a) - rank(b) })
	c.hasPods = slices.ContainsFunc(all, func(d document) bool { return workloads[d.kind] || groups[d.kind] == "batch" })
	c.hasPolicies = slices.ContainsFunc(all, func(d document) bool { return d.kind == policyKind })
	for _, d := range all {
		if d.isDefinition() {
			c.declared[d.declares()] = true
		}
	}
	seen := map[origin]document{}
	var ingresses []document
	for _, d := range all {
		c.at = d
		// A repeated key at the top stays an error: it comes from a missing "---", and a whole object would be lost.
		for pair := range slices.Chunk(d.node.Content, 2) {
			c.keepLastKeys(pair[1], pair[0].Value)
		}
		d.origin = originIn(d.node)
		if d.name == "" && d.kind == "Job" && len(d.hooks(hookKeys...)) > 0 { // nameHook tells its runs apart
			d.name = strings.TrimRight(d.generateName(), "-.")
		}
		c.at = d
		if c.leavesOut(d) {
			continue
		}
		mayRepeat := withoutEffect[d.kind] != "" || d.kind == "Namespace" || d.kind == "PriorityClass"
		if first, twice := seen[d.origin]; twice && d.name != "" && !mayRepeat {
			reason := fmt.Sprintf("is defined twice; the first is at %s:%d", first.file, first.node.Line)
			p := c.problem(d.node, "metadata.name", reason)
			p.Duplicate = true
			c.problems = append(c.problems, p)
			continue
		}
		if seen[d.origin] = d; d.kind == "Ingress" {
			ingresses = append(ingresses, d)
		} else {
			c.convert(d)
		}
	}
	for _, w := range c.workloads {
		c.at = w.document
		c.expose(w)
		w.service.Spec.Egress = c.egressOf(w)
		c.add(w.document, w.service)
	}
	for _, c.at = range ingresses { // they need the names that expose has chosen
		c.convert(c.at)
	}
	c.warnOfUnusedSchemes()
	c.separatePods()
	c.refuseUnusedPolicies()
	c.orderHooks()
}

// rank returns the order of conversion: objects that others refer to come first.
func rank(d document) int {
	switch {
	case workloads[d.kind], groups[d.kind] != "":
		return 1
	case d.kind == "Service":
		return 2
	}
	return 0
}

const (
	noRights  = "tasks have no rights in the cluster"
	noScaling = "the number of replicas stays as it is written; to change it: warrenctl scale"
	noMetrics = "Prometheus finds pods by their annotation prometheus.io/scrape; see warrenctl help metrics"
)

// withoutEffect are the kinds that workloads run the same without, and why.
var withoutEffect = map[string]string{
	"ServiceAccount": noRights, "Role": noRights, "RoleBinding": noRights, "ClusterRole": noRights, "ClusterRoleBinding": noRights,
	"HorizontalPodAutoscaler": noScaling,
	"VerticalPodAutoscaler":   "resources stay as they are written",
	"PodDisruptionBudget":     "a drain moves one task of a service at a time",
	"IngressClass":            oneClass,
	"ServiceMonitor":          noMetrics, "PodMonitor": noMetrics, "PrometheusRule": noMetrics,
}

func (c *converter) convert(d document) {
	group, _, grouped := strings.Cut(text(d.node, "apiVersion"), "/")
	switch {
	case d.isDefinition():
		c.definition(d)
	case c.isCustom(d):
		if c.hasName(d) {
			c.customObject(d)
			c.refusePluginPolicy(d)
		}
	case d.kind == policyKind:
		if c.hasName(d) {
			c.networkPolicy(d)
		}
	case withoutEffect[d.kind] != "":
		c.warn(d.node, "kind", "has no effect here: %s", withoutEffect[d.kind])
	case d.kind == "PriorityClass":
		c.priorityClass(d)
	case d.kind == "Kustomization" && group == "kustomize.config.k8s.io":
		c.refuse(d.node, "kind", "a Kustomization is only followed in a file called kustomization.yaml: warrenctl help repository")
	case grouped && group != "apps" && group != "extensions" && group != groups[d.kind]: // like the Service of Knative
		c.unknownGroup(d, group)
	case !c.hasName(d):
	case workloads[d.kind]:
		c.workload(d)
	case d.kind == "Service":
		c.service(d)
	case d.kind == "Job":
		c.job(d)
	case d.kind == "CronJob":
		c.cronJob(d)
	case d.kind == "Ingress":
		c.ingress(d)
	case d.kind == "ConfigMap":
		c.configMap(d)
	case d.kind == "Secret":
		c.secret(d)
	case d.kind == "PersistentVolumeClaim":
		c.persistentVolumeClaim(d)
	case d.kind == "Namespace":
		c.namespace()
	default:
		c.unknownKind(d)
	}
}

// hasName reports whether a document has a name and a valid namespace, and refuses it otherwise.
func (c *converter) hasName(d document) bool {
	switch {
	case d.name == "" && d.generateName() != "":
		c.refuse(d.node, "metadata.generateName", "is only for a Job that is a hook, since the next apply would not "+
			"find the object again; write a name, as for kubectl apply")
	case d.name == "" || strings.Contains(d.name, "/"):
		c.refuse(d.node, "metadata.name", "is required, and has no '/'")
	case !namespaceName().MatchString(d.namespace):
		c.refuse(d.node, "metadata.namespace", "%q is not valid; use up to 63 lower-case letters, digits and '-'", d.namespace)
	default:
		return true
	}
	return false
}

// add validates an object and adds it.
func (c *converter) add(d document, o meta.Object) {
	if m := o.Meta(); m.Annotations[v1.AnnotationKubernetes] == "" {
		m.Annotate(v1.AnnotationKubernetes, d.String())
	}
	if names := text(d.annotations(), unfilled.Annotation); names != "" {
		o.Meta().Annotate(unfilled.Annotation, names)
	}
	if other, taken := c.added[o.Key()]; taken {
		c.refuse(d.node, "metadata.name", "would be %s here, and so would %s at %s:%d; rename one of them",
			o.Key(), other, other.file, other.node.Line)
	}
	c.added[o.Key()] = d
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
