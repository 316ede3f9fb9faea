package main

// guide is what the page says about a kind besides its fields.
type guide struct {
	kind     string
	topic    string // of the help
	example  string // below manifests/examples
	note     string
	template string // what it does not allow in its task template
}

// guides lists the kinds that users may write, in the order of the page.
var guides = []guide{
	{kind: "Service", topic: "services", example: "every-field.yaml"},
	{kind: "Job", topic: "jobs", example: "job.yaml", note: "Its task template, `networks` and `completions` cannot be changed.",
		template: "The restart policy `Always`, `restart.maxAttempts`, `hostnameOrdinal` and `networkOf` are not allowed."},
	{kind: "CronJob", topic: "cronjobs", example: "cronjob.yaml"},
	{kind: "Config", topic: "secrets", example: "config-and-secret.yaml"},
	{kind: "Secret", topic: "secrets", example: "config-and-secret.yaml"},
	{kind: "Volume", topic: "storage", example: "volume.yaml"},
	{kind: "Ingress", topic: "ingress", example: "ingress.yaml"},
	{kind: "FloatingAddress", topic: "floating", example: "site/floating-address.yaml"},
	{kind: "GitSource", topic: "gitops", example: "site/gitsource.yaml"},
	{kind: "Bundle", topic: "bundles", example: "site/bundle.yaml"},
	{kind: "Notification", topic: "notifications", example: "site/notification.yaml"},
	{kind: "BackupTarget", topic: "backup", example: "site/backup-target.yaml"},
	{kind: "LogTarget", topic: "log-shipping", example: "site/log-target.yaml"},
	{kind: "Project", topic: "teams", example: "site/project.yaml"},
	{kind: "Upgrade", topic: "upgrade", example: "site/upgrade.yaml"},
	{kind: "CustomResourceDefinition", topic: "custom-resources", example: "custom-resource.yaml"},
	{kind: "Cluster", topic: "cluster", example: "existing/cluster.yaml",
		note: "Warren creates it, and a manifest changes it. `id` is fixed when the cluster is created."},
	{kind: "Node", topic: "nodes", example: "existing/node.yaml", note: "A Node is created when a machine joins, and a manifest changes it."},
	{kind: "User", topic: "users", example: "existing/user.yaml", note: "A User is created by a login, and a manifest changes it."},
	{kind: "Trial", topic: "updates", note: "You do not write it by hand: `apply --confirm` creates it together with the change."},
}

// structureNotes introduce structures whose rules are not in the comments on their fields.
var structureNotes = map[string]string{
	"service.spec.readiness": "A health check, also for `startup` and `liveness`. The task's node runs it, even while disconnected. " +
		"Exactly one of `http`, `tcp`, `grpc`, `exec` and `image` must be set.",
	"ingress.spec.tls.acme": "Ordering a certificate accepts the terms of service of the ACME server.",
}

const introduction = `# Manifest fields

This page lists every field of every kind that you can write in a manifest. It is generated from the source.

The same descriptions are available in the terminal and in editors. They also cover the ` + "`status`" + ` of an object,
which Warren writes, and the kinds that Warren creates itself, such as Task:

` + "```sh" + `
warrenctl explain service.spec.update  # one field; the headings below are such paths
warrenctl explain service.status -r    # all fields below one
warrenctl schema > warren.schema.json  # the JSON Schema, for editors
` + "```" + `

A duration is written like ` + "`30s`, `5m` or `1h30m`, and a size like `256Mi`, `1Gi`, `64k` or `1048576`." + ` A field of the
type "true or false" is false unless its description says otherwise.

A field that is marked with "Since" and a release can be used once all managers run that release; see
[upgrade](upgrade.md). Maximum sizes and counts are in [limits](limits.md).
`
