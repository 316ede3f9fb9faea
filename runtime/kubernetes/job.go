package kubernetes

import (
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

func (c *converter) job(d document) {
	o := meta.New[v1.Job](ownName(v1.JobKind.Name, d.namespace, d.name))
	c.top(&o.Metadata.Labels, fields{"spec": c.jobSpec(o, &o.Spec)})
	c.markHook(d, o)
	c.add(d, o)
}

func (c *converter) cronJob(d document) {
	o := meta.New[v1.CronJob](ownName(v1.CronJobKind.Name, d.namespace, d.name))
	x := &o.Spec
	var labels map[string]string
	c.top(&o.Metadata.Labels, fields{"spec": c.nested(fields{
		"schedule": into(c, &x.Schedule), "timeZone": into(c, &x.TimeZone), "suspend": into(c, &x.Suspend),
		"concurrencyPolicy":          choice(c, &x.ConcurrencyPolicy, "Allow", "Forbid", "Replace"),
		"startingDeadlineSeconds":    into(c, &x.StartingDeadlineSeconds),
		"successfulJobsHistoryLimit": into(c, &x.SuccessfulJobsHistoryLimit),
		"failedJobsHistoryLimit":     into(c, &x.FailedJobsHistoryLimit),
		"jobTemplate": func(n *yaml.Node, path string) {
			c.read(n, path, fields{"metadata": c.metadata(&labels), "spec": c.jobSpec(o, &x.JobTemplate)})
			if len(labels) > 0 {
				c.warn(n, path+".metadata.labels", "have no effect here: the tasks get those of the pod")
			}
		},
	})})
	if x.TimeZone == "" { // before Kubernetes had that field, the zone was a prefix of the schedule
		if zone, rest, _ := strings.Cut(strings.TrimPrefix(x.Schedule, "CRON_"), " "); strings.HasPrefix(zone, "TZ=") {
			x.TimeZone, x.Schedule = strings.TrimPrefix(zone, "TZ="), rest
		}
	}
	x.Schedule = sundayAsZero(x.Schedule)
	if neverRuns(x.Schedule) { // the usual way to keep a job that is only started by hand
		c.warn(d.node, "spec.schedule", "%q never runs, so the CronJob is suspended here; if you resume it, "+
			"it runs on 29 February", x.Schedule)
		x.Schedule, x.Suspend = "0 0 29 2 *", true
	}
	if p := &x.JobTemplate.Placement; len(p.Constraints) == 1 && strings.HasPrefix(p.Constraints[0], onNode) {
		x.Node, p.Constraints = strings.TrimPrefix(p.Constraints[0], onNode), nil
	}
	c.add(d, o)
}

// onNode begins the constraint that names a node.
const onNode = "node.name == "

// jobSpec returns a handler for the spec of a Job. Its pod is converted like that of a workload, but no Service selects it.
func (c *converter) jobSpec(o meta.Object, x *v1.JobSpec) handler {
	return func(n *yaml.Node, path string) {
		w := newWorkload(c.at)
		c.read(n, path, fields{
			"template": c.podTemplate(w), "selector": descriptive, "manualSelector": descriptive,
			"completions": into(c, &x.Completions), "parallelism": into(c, &x.Parallelism), "backoffLimit": into(c, &x.BackoffLimit),
			"activeDeadlineSeconds": into(c, &x.ActiveDeadlineSeconds), "ttlSecondsAfterFinished": into(c, &x.TTLSecondsAfterFinished),
			"suspend": into(c, &x.Suspend), "completionMode": c.only("NonIndexed"),
			"podReplacementPolicy": c.ignored("a task is replaced when it has ended, or its node is down", "Failed"),
		})
		w.setDomain()
		for key, value := range w.service.Metadata.Annotations {
			o.Meta().Annotate(key, value)
		}
		from := &w.service.Spec
		x.TaskTemplate, x.Placement, x.Labels = from.TaskTemplate, from.Placement, w.labels
		x.Priority, x.Eviction = from.Priority, from.Eviction
		x.Egress = c.egressOf(w)
		w.object, c.pods = o, append(c.pods, w)
		pod := manifest.Child(manifest.Child(n, "template"), "spec")
		if all := manifest.Child(pod, "containers"); all != nil && all.Kind == yaml.SequenceNode && len(all.Content) > 1 {
			c.refuse(all.Content[1], path+".template.spec.containers[1]", "would be stopped when the first container ends; "+
				"move it to initContainers, with restartPolicy: Always if it runs beside the first")
		}
		if len(from.NodePorts) > 0 {
			c.refuse(pod, path+".template.spec.containers", "has a hostPort, but jobs publish no ports here")
		}
	}
}
