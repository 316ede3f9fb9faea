package warrenctl

// aliases maps commands of kubectl and docker to those of warrenctl, if only one meaning is possible: verbs, and flags after the
// verb that they belong to, or after * for any verb. Flags without effect here map to "".
var aliases = map[string]string{
	"ps": "get tasks", "container ls": "get tasks", "container": "",
	"service ls": "get services", "service list": "get services", "service inspect": "get services -o=json",
	"service ps -q": "-o=name", "service ps --quiet": "-o=name", "service ps --no-trunc": "-o=wide", "service ps --dry-run": "",
	"secret list": "get secrets", "secret inspect": "get secrets -o=json", "secret rm": "delete secrets", "secret remove": "delete secrets",
	"images": "get images", "image load": "image import", "load": "image import", "image import -i": "", "image import --input": "",
	"image inspect": "get images -o=json", "tag": "image tag",
	"node ls": "get nodes", "volume ls": "get volumes", "secret ls": "get secrets", "cluster-info": "get nodes",
	"cordon": "node cordon", "uncordon": "node uncordon", "drain": "node drain", "replace": "apply",
	"get -a": "", "get --all": "", "get -q": "-o=name", "get --quiet": "-o=name", "volume create": "create volume", "rmi": "image rm",
	"node drain --ignore-daemonsets": "", "node drain --delete-emptydir-data": "",
	"stats": "top tasks --watch", "top tasks --no-stream": "--watch=false",
	"node list": "get nodes", "node inspect": "get nodes -o=json",
	"swarm update": "cluster update", "swarm unlock": "cluster unlock", "swarm unlock-key": "cluster unlock-key",
	"compose ls": "get projects", "stack ls": "get projects", "stack list": "get projects",
	"compose run --no-TTY": "--no-tty", "compose exec --no-TTY": "--no-tty",
	"--version": "version --client", "-v": "version --client",

	"* -A": "", "* --all-namespaces": "", "* -n default": "", "* --namespace default": "", "* --namespace=default": "",
	"* --filename": "--file", "* --dry-run=client": "--dry-run", "* --dry-run=server": "--dry-run", "* --dry-run=none": "--dry-run=false",
	"cp -r": "", "cp -R": "", "cp --recursive": "",
}

// serviceVerbs are the verbs that apply only to services, so a name without a kind means a service.
var serviceVerbs = []string{"scale", "restart", "rollout"}

// verbHints says what to use in place of verbs of kubectl and docker that have no single equivalent.
var verbHints = map[string]string{
	"up":            "warrenctl compose up -d, or warrenctl apply -f FILE --wait",
	"build":         "warrenctl compose up -d --build, or warrenctl apply -f compose.yaml --build",
	"down":          "warrenctl compose down, or warrenctl delete -f FILE",
	"update":        "warrenctl service update NAME FLAGS, or warrenctl restart service/NAME",
	"stack":         "warrenctl apply -f FILE --set NAME, or warrenctl get services --project NAME",
	"swarm":         "warrenctl help cluster",
	"ls":            "warrenctl get all",
	"inspect":       "warrenctl describe KIND/NAME, or warrenctl get KIND/NAME -o json",
	"rm":            "warrenctl delete KIND/NAME",
	"stop":          "warrenctl scale service/NAME=0, or warrenctl delete service/NAME",
	"start":         "warrenctl scale service/NAME=1, or warrenctl apply -f FILE",
	"kill":          "warrenctl delete task/NAME, or warrenctl exec TASK -- kill ...",
	"attach":        "warrenctl logs -f TASK, or warrenctl exec -it TASK -- sh",
	"pull":          "warrenctl image import FILE; images of services are pulled automatically",
	"push":          "warrenctl login --docker, then docker push HOST:PORT/NAME; see warrenctl help images",
	"save":          "warrenctl login --docker, then skopeo copy docker://HOST:PORT/NAME oci-archive:FILE.tar",
	"prune":         "unused images are deleted when the disk fills up; warrenctl image rm --all NAME deletes one at once",
	"logout":        "warrenctl config delete-context NAME; the names: warrenctl config get-contexts",
	"api-resources": "warrenctl explain KIND; the kinds: warrenctl help get",
}

// subverbHints does the same for the second word of a verb.
var subverbHints = map[string]string{
	"create service": "warrenctl service create NAME --image IMAGE, or warrenctl expose service/NAME --port PORT",
	"config create":  "warrenctl create config NAME --from-file NAME=FILE",
	"config ls":      listConfigs, "config list": listConfigs,
	"config inspect": "warrenctl get config/NAME -o json",
	"config rm":      "warrenctl delete config/NAME",
	"volume prune":   "warrenctl get volumes, then warrenctl volume rm NAME; for the data of deleted volumes: warrenctl volume kept",
	"network prune":  "a network is only a name in services, and leaves nothing behind; to list them: warrenctl network list",
	"set resources":  "warrenctl service update NAME --limit-cpu 0.5 --limit-memory 64m",

	"swarm init":       "warren run --listen HOST:7070; see warrenctl help cluster",
	"swarm join":       "warren join HOST:7070 --token TOKEN",
	"swarm join-token": "warrenctl token create --role worker, or --role manager",
	"swarm leave":      "warrenctl node drain NAME, then warren reset on that machine, then warrenctl node rm NAME",
	"swarm ca":         "warrenctl get authority/cluster -o yaml; for --rotate: warrenctl cluster rotate-ca",

	"node ps": "warrenctl get tasks --field-selector spec.node=NAME",
	"node update": `the verb for your flag:
  --availability drain    warrenctl node drain NAME
  --availability pause    warrenctl node cordon NAME
  --availability active   warrenctl node uncordon NAME
  --label-add             warrenctl label node/NAME KEY=VALUE --overwrite
  --label-rm              warrenctl label node/NAME KEY-
  --role manager          warrenctl node promote NAME
  --role worker           warrenctl node demote NAME`,

	"stack deploy": deployStack, "stack up": deployStack,
	"stack rm": removeStack, "stack remove": removeStack, "stack down": removeStack,
	"stack services": "warrenctl get services --project NAME",
	"stack ps":       "warrenctl ps --project NAME",
	"stack config":   "warrenctl convert -f FILE",

	"compose rm":     "warrenctl compose down SERVICE",
	"compose stats":  "warrenctl top --watch --project NAME",
	"compose events": "warrenctl events --watch --project NAME",
}

// flagHints says why flags of kubectl and docker do not exist here.
var flagHints = map[string]string{
	"n": noNamespaces, "namespace": noNamespaces,
	"c": noContainers, "container": noContainers, "all-containers": noContainers,
	"kubeconfig": "use --config FILE, and --context NAME for one of the clusters in it",
	"R":          allBelow, "recursive": allBelow,
	"f": "only apply, diff and delete read files", "filename": "use -f with apply, diff and delete",
	"v": ownVersion, "version": ownVersion,
	"grace-period": "set stopGracePeriod in the service",
	"cascade":      "the tasks of a service are always deleted with it: omit this flag",
	"now":          "set stopGracePeriod in the service",
}

// verbFlagHints does the same for flags of one verb.
var verbFlagHints = map[string]string{
	"create f": "use warrenctl apply -f FILE", "create filename": "use warrenctl apply -f FILE",
	"cp a": allCopied, "cp archive": allCopied,
	"get filter": "use -l for labels, or --field-selector, such as status.role=manager for nodes",
	"get pretty": "use warrenctl describe KIND/NAME",
	"get format": useOutput, "service ps format": useOutput,
	"delete force": "set stopGracePeriod in the service",

	"service create with-registry-auth": ownLogin, "service update with-registry-auth": ownLogin,
	"service create v": useMount, "service create volume": useMount,
	"service create log-driver": ownLogs, "service update log-driver": ownLogs, "run log-driver": ownLogs,
	"service update rollback": "use warrenctl service rollback NAME",
	"service update mode":     "use warrenctl edit service/NAME",
	"service update e":        "use --env-add", "service update env": "use --env-add",
	"service update p": "use --publish-add", "service update publish": "use --publish-add",
	"service ps f": useFields, "service ps filter": useFields,
	"run p": noPorts, "run publish": noPorts, "run P": noPorts, "run port": noPorts, "run expose": noPorts,
	"run overrides":             "add --dry-run -o yaml, change the manifest and apply it",
	"compose up force-recreate": "use warrenctl restart --project NAME, which replaces the tasks",
	"compose up scale":          "use warrenctl scale service/NAME=N, or deploy.replicas",
	"compose up t":              gracePeriod, "compose up timeout": gracePeriod, "compose down t": gracePeriod, "compose down timeout": gracePeriod,
	"compose down rmi": "use warrenctl image rm",
	"compose run p":    noPorts, "compose run publish": noPorts, "compose run P": noPorts, "compose run service-ports": noPorts,
	"compose run v": useOverride, "compose run volume": useOverride,
	"compose ps filter":     "use --status",
	"compose logs no-color": "set NO_COLOR=1",
	"compose exec index":    "name a task of warrenctl compose ps in place of the service",
	"create ingress class":  "there is only one ingress: omit this flag",
}

const (
	listConfigs = "warrenctl get configs, or warrenctl config get-contexts"
	deployStack = "warrenctl apply -f FILE --set NAME"
	removeStack = "warrenctl delete --set NAME"

	allCopied    = "modes and times are always kept, and copies in the task belong to its user: omit this flag"
	noNamespaces = "there are no namespaces: omit this flag"
	noContainers = "this always applies to the task's main container: omit this flag"
	allBelow     = "only apply, diff and delete read directories"
	ownLogin     = "your own logins are not sent to nodes: use --image-credentials SECRET, see warrenctl help images"
	ownLogs      = "nodes keep the logs of tasks, for warrenctl logs: omit this flag"
	useOutput    = "use -o json, or -o jsonpath=TEMPLATE"
	useMount     = "use --mount source=VOLUME,target=PATH"
	useFields    = "use --field-selector, such as spec.node=n1"
	noPorts      = "jobs have no ports: use warrenctl service create, or warrenctl port-forward"
	gracePeriod  = "set stop_grace_period in the service"
	useOverride  = "write the mount in an override file, and add that with -f"
	ownVersion   = "use warrenctl version"
)
