# The routes of the HTTP API. TestOpenAPIMatchesRoutes in runtime/api/server compares them with the real ones.

document:
  openapi: 3.0.3
  info:
    title: Warren
    description: The HTTP API of a Warren cluster, with the kinds that it declares. See warrenctl help api.
  servers: [{url: /}]
  security: [{credential: []}, {}] # a client certificate or a socket needs no header

components:
  securitySchemes:
    credential: {type: http, scheme: bearer, description: A credential from warrenctl token create.}

schemas:
  Error:
    type: object
    required: [error]
    properties:
      error: {type: string}
      invalid:
        description: The mistakes in each object, with the status 422.
        type: array
        items:
          type: object
          properties:
            kind: {type: string}
            name: {type: string}
            problems: {type: array, items: {type: object, properties: {path: {type: string}, reason: {type: string}}}}
  RolloutResult:
    type: object
    properties: &rollout
      restarted: {type: array, items: {type: string}, description: The names of the services that the request has restarted.}
      resolved: {type: object, additionalProperties: {type: string}, description: The digest of each tag that a registry was asked for.}
      complete: {type: boolean, description: "It is true if the request has waited, and the change is in effect."}
      notes: {type: array, items: {type: string}, description: Remarks and warnings for people.}
  Plan:
    type: object
    properties:
      steps:
        type: array
        items: {type: object, properties: {kind: {type: string}, name: {type: string}, action: {type: string}}}
      findings:
        type: array
        items:
          type: object
          properties:
            reason: {type: string}
            message: {type: string}
            object: {type: object, properties: {kind: {type: string}, name: {type: string}}}
      <<: *rollout
  WatchEvent:
    description: One line of a watch, with a commit or with the error that ends the watch.
    type: object
    properties:
      revision: {type: integer, format: int64}
      error: {type: string}
      changes:
        type: array
        items:
          type: object
          properties:
            kind: {type: string}
            name: {type: string}
            object: {type: object, nullable: true, description: It is null if the object was deleted.}

# These are no components, since generators would make types of them that collide with kinds such as Set.
shared:
  - &name {name: name, in: path, required: true, schema: {type: string}}
  - &dryRun {name: dryRun, in: query, schema: {type: string}, description: "With All, the request is checked and nothing is stored."}
  - &force {name: force, in: query, schema: {type: boolean}, description: Overrides what --force of warrenctl overrides.}
  - &allowLockOut {name: allowLockOut, in: query, schema: {type: boolean}, description: Allows a change that ends your own access through a relay.}
  - &set {name: set, in: query, schema: {type: string}, description: The set to which the objects belong.}
  - &prune {name: prune, in: query, schema: {type: boolean}, description: Deletes the objects of the set that are not in the body.}
  - &wait {name: wait, in: query, schema: {type: boolean}, description: Answers only when the change is in effect.}
  - &proven {name: proven, in: query, schema: {type: boolean}, description: Also waits for the end of the probation.}
  - &timeout {name: timeout, in: query, schema: {type: string}, description: "Limits the wait, like 10m. By default it ends after 5m without progress."}
  - &follow {name: follow, in: query, schema: {type: boolean}, description: Keeps sending new lines.}
  - &tail {name: tail, in: query, schema: {type: integer}, description: Begins with this many of the last lines.}
  - &since {name: since, in: query, schema: {type: string, format: date-time}, description: Leaves out earlier lines.}
  - &failure {description: The request has failed., content: {application/json: {schema: {$ref: "#/components/schemas/Error"}}}}
  - &object {schema: {$ref: "#/components/schemas/$KIND"}}
  - &stored {description: The stored object., content: {application/json: *object}}
  - &body {required: true, content: {application/json: *object}}
  - &patches
    application/json: {schema: {type: object, description: A merge patch.}}
    application/merge-patch+json: {schema: {type: object}}
    application/json-patch+json: {schema: {type: array, items: {type: object}}}
  - &manifests
    required: true
    content: {application/json: {schema: {description: "An object, or a List with objects as its items."}}, application/yaml: {schema: {type: string}}}
  - &plan
    "200": {description: What happens to each object., content: {application/json: {schema: {$ref: "#/components/schemas/Plan"}}}}
    default: *failure
  - &rolloutResult {application/json: {schema: {$ref: "#/components/schemas/RolloutResult"}}}
  - &restarted
    "200": {description: "The change is in effect, or there is none.", content: *rolloutResult}
    "202": {description: The restart has begun., content: *rolloutResult}
    default: *failure
  - &json {"200": {description: Success., content: {application/json: {schema: {type: object}}}}, default: *failure}
  - &text {"200": {description: Success., content: {text/plain: {schema: {type: string}}}}, default: *failure}
  - &logParameters
    - *follow
    - *tail
    - *since
    - {name: previous, in: query, schema: {type: boolean}, description: Reads the log of the container's previous run.}
    - {name: revision, in: query, schema: {type: string}, description: Reads only the tasks of this revision of a service.}
  - &restartParameters
    - *name
    - *force
    - {name: id, in: query, schema: {type: string}, description: The ID from the process of the node.}
    - {name: dryRun, in: query, schema: {type: boolean}, description: Only checks the request.}

# The routes of each kind. $KIND, $LIST and $PLURAL stand for its names. A kind gets the methods that it allows.
kind:
  /v1/$PLURAL:
    get:
      operationId: list$KIND
      tags: [$KIND]
      summary: Lists or watches $PLURAL.
      parameters:
        - {name: labelSelector, in: query, schema: {type: string}, description: "Selects by labels, like app=shop."}
        - {name: watch, in: query, schema: {type: boolean}, description: Sends a line for each commit.}
        - {name: after, in: query, schema: {type: integer, format: int64}, description: Resumes a watch after this revision.}
      responses:
        "200":
          description: The objects, or with watch a stream of lines.
          content:
            application/json: {schema: {$ref: "#/components/schemas/$LIST"}}
            application/x-ndjson: {schema: {$ref: "#/components/schemas/WatchEvent"}}
        default: *failure
    post:
      operationId: create$KIND
      tags: [$KIND]
      summary: Creates an object. Fails with 409 if it exists.
      parameters: [*dryRun, *allowLockOut]
      requestBody: *body
      responses: {"201": *stored, default: *failure}
  /v1/$PLURAL/{name}:
    get:
      operationId: read$KIND
      tags: [$KIND]
      summary: Reads an object.
      parameters: [*name]
      responses: {"200": *stored, default: *failure}
    put:
      operationId: replace$KIND
      tags: [$KIND]
      summary: Replaces an object. Fails with 409 if metadata.revision is set and the object has another.
      parameters: [*name, *dryRun, *allowLockOut]
      requestBody: *body
      responses: {"200": *stored, default: *failure}
    patch:
      operationId: patch$KIND
      tags: [$KIND]
      summary: Changes a part of an object, or applies its manifest.
      parameters: [*name, *dryRun, *allowLockOut]
      requestBody: {required: true, content: {<<: *patches, application/apply-patch+yaml: *object}}
      responses: {"200": *stored, "201": *stored, default: *failure}
    delete:
      operationId: delete$KIND
      tags: [$KIND]
      summary: Deletes an object.
      parameters:
        - *name
        - *dryRun
        - *allowLockOut
        - {name: revision, in: query, schema: {type: integer, format: int64}, description: Fails with 409 if the object has another.}
      responses:
        "200": {description: The last state of the object., content: {application/json: *object}}
        "202": {description: "The object, which waits for its finalizers.", content: {application/json: *object}}
        default: *failure
  /v1/$PLURAL/{name}/status:
    get:
      operationId: readStatusOf$KIND
      tags: [$KIND]
      summary: Reads an object with its status.
      parameters: [*name]
      responses: {"200": *stored, default: *failure}
    put:
      operationId: replaceStatusOf$KIND
      tags: [$KIND]
      summary: Replaces the status of an object.
      parameters: [*name, *dryRun, *allowLockOut]
      requestBody: *body
      responses: {"200": *stored, default: *failure}
    patch:
      operationId: patchStatusOf$KIND
      tags: [$KIND]
      summary: Changes a part of the status of an object.
      parameters: [*name, *dryRun, *allowLockOut]
      requestBody: {required: true, content: *patches}
      responses: {"200": *stored, default: *failure}

paths:
  /v1/apply:
    post:
      operationId: applyManifests
      summary: Applies manifests in one commit. Fails with 409 if one has a metadata.revision and its object has another.
      parameters:
        - *set
        - *prune
        - *dryRun
        - *force
        - *allowLockOut
        - {name: pull, in: query, schema: {type: boolean}, description: "Resolves the tags again, and restarts the services whose image has changed."}
        - *wait
        - *proven
        - *timeout
      requestBody: *manifests
      responses: *plan
  /v1/check:
    post:
      operationId: checkManifests
      summary: Tells what applying manifests would change.
      parameters: [*set, *prune]
      requestBody: *manifests
      responses: *plan
  /v1/logs/{name}:
    parameters: [*name]
    get: {operationId: getLogs, summary: Reads the logs of a task or service., parameters: *logParameters, responses: *text}
  /v1/logs/{kind}/{name}:
    parameters: [{name: kind, in: path, required: true, schema: {type: string}}, *name]
    get: {operationId: getLogsOfKind, summary: Reads the logs of the tasks of an object., parameters: *logParameters, responses: *text}
  /v1/services/{name}/restart:
    post:
      operationId: restartService
      tags: [Service]
      summary: Replaces the tasks of a service, one by one. With wait, a failed rollout is 424, and a timeout 504.
      parameters:
        - *name
        - {name: retry, in: query, schema: {type: boolean}, description: "After a rollback, tries the rejected revision again."}
        - *wait
        - *proven
        - *timeout
        - *dryRun
        - *allowLockOut
      responses: *restarted
  /v1/services/{name}/pull:
    post:
      operationId: pullService
      tags: [Service]
      summary: Resolves the tags of a service again, and restarts it if one has moved. Fails with 502 if a pull fails.
      parameters: [*name, *wait, *proven, *timeout, *dryRun, *allowLockOut]
      responses: *restarted
  /v1/services/{name}/rollout:
    get:
      operationId: waitForRollout
      tags: [Service]
      summary: Waits until a service is up to date. Fails with 424 if its rollout fails, and with 504 on a timeout.
      parameters: [*name, *proven, *timeout]
      responses: {"200": {description: The rollout is complete., content: *rolloutResult}, default: *failure}
  /v1/services/{name}/undo:
    get:
      operationId: getUndo
      summary: Returns a service as it has to be written to return to a revision.
      parameters:
        - *name
        - {name: to, in: query, schema: {type: integer}, description: The revision; by default the previous one.}
        - {name: withSources, in: query, schema: {type: boolean}, description: As --with-sources of warrenctl rollout undo.}
      responses: *json
  /v1/nodes/{name}/process:
    get: {operationId: getNodeProcess, summary: Describes the process of a node., parameters: [*name], responses: *json}
  /v1/nodes/{name}/check:
    get: {operationId: getNodeCheck, summary: Checks the machine of a node., parameters: [*name], responses: *json}
  /v1/nodes/{name}/log:
    get: {operationId: getNodeLog, summary: Reads the log of a node., parameters: [*name, *follow, *tail, *since], responses: *text}
  /v1/nodes/{name}/restart:
    post: {operationId: restartNode, summary: Restarts Warren on a node., parameters: *restartParameters, responses: *json}
  /v1/nodes/{name}/reboot:
    post: {operationId: rebootNode, summary: Reboots the machine of a node., parameters: *restartParameters, responses: *json}
  /v1/images:
    get: {operationId: getImages, summary: Lists the images of all nodes., responses: *json}
  /v1/openapi.json:
    get: {operationId: getOpenAPI, summary: Returns this document., responses: *json}
  /metrics/targets:
    get:
      operationId: getMetricsTargets
      summary: Lists the targets for the HTTP service discovery of Prometheus.
      responses:
        "200": {description: The targets., content: {application/json: {schema: {type: array, items: {type: object}}}}}
        default: *failure
  /metrics/nodes/{name}:
    get: {operationId: getMetricsOfNode, summary: Returns the metrics of any node., parameters: [*name], responses: *text}
  /metrics/services/{name}/{slot}:
    get:
      operationId: getMetricsOfTask
      summary: Returns the metrics that a task of a service offers.
      parameters: [*name, {name: slot, in: path, required: true, schema: {type: string}}]
      responses: *text
  /healthz:
    get: {operationId: getHealth, summary: Answers while the process runs., responses: *text}
  /readyz:
    get:
      operationId: getReadiness
      summary: Runs the checks of the node. The status is 503 if one fails.
      responses: {default: {description: A line for each check., content: {application/x-ndjson: {schema: {type: object}}}}}
  /metrics:
    get: {operationId: getMetrics, summary: Returns the metrics of the node for Prometheus., responses: *text}
