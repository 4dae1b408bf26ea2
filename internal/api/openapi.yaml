openapi: 3.0.3
info:
  title: Causeway
  version: v1
  description: |
    The native REST API of Causeway. For each operation, `x-roles` lists the roles of the processes that serve it: `worker`, `controller`. A process of `causeway run` has the role `controller`.

    Responses are JSON with snake_case names. The body of an error response is a `Failure`. In addition to the listed statuses, the server returns
    404 for an unknown path, 405 for an unsupported method, and 503 with `Retry-After` if there are too many concurrent requests.

    A deployment can have several routes. Every path under `/api/v1`, except `/api/v1/routes`, `/api/v1/log-level`, `/api/v1/whoami` and this document, belongs to one
    route, which the query parameter `route=NAME` selects. The parameter is optional if there is one route. Otherwise a request without it returns 400
    `route_required`. An unknown route returns 404, and a route that is not running returns 503, except for `/api/v1/status`.
    `/readyz` accepts the parameter too.

    After a failback, a route also has a reverse direction. The server sends a request to the direction that has the topics. If both have topics:

    - A request that names a topic, a consumer group or a cutover goes to the direction that has it.
    - A pause, a resume, a rebalance, a wait and a group sync without `force` apply to both directions, and fail if either fails.
    - `/api/v1/status` shows an unhealthy direction if there is one. `/api/v1/routes/{name}` shows the forward direction.
    - Any other request whose result depends on the direction, such as a list or a backup, returns 400 `direction_required`.

    The optional query parameter `direction=forward|reverse` addresses one direction, also in the paths under `/api/v1/routes/{name}`.
    To read everything, send a request for each entry of `/api/v1/routes`, with its `name` and its `direction`.

    A standby controller forwards requests under `/api/v1` to the leader, unless the operation has `x-forwarded: false`. It never redirects.
    If no leader responds, the status, the routes, the
    topics, the partitions, the excluded topics, the events and the history show what the responding process sees, and `partial` is true. Other
    requests then return 503 `no_leader`. While ZooKeeper is unreachable, a request that needs it returns 503 `state_unavailable` within seconds.
    Its change may have been made.

    The paths under `/api/v1/worker` are for the leader, and are never forwarded. Every process that runs a worker serves them.

    A request from one process to another names its recipient in the header `Causeway-Session`. Any other process returns 421 `misdirected`, and
    changes nothing. Clients omit that header.

    If the server has tokens, `x-access` says what an operation needs. `public` needs no token. `read` needs the viewer role, unless the server
    listens on a loopback address; an explicit `server.auth.protect_reads` overrides that. `metrics` needs the viewer role only if that key is
    true. `viewer`, `gateway` and `operator` need that role or the operator role. A request without the necessary token returns 401,
    and one whose token lacks the role returns 403 `forbidden`. A dry run needs only the viewer role.

    A process with uReplicator's options and without a token serves other hosts only the operations with `public` and `metrics`. The others return
    401 `token_not_configured`.

    A request whose `Host` header is not allowed (`server.allowed_hosts`) returns 403 `host_not_allowed`. A controller that cannot verify
    the leader's address rejects writes with 503 `leader_unverified`.
  license: {name: Apache-2.0}
servers: [{url: /}]
tags:
  - {name: read, description: Read the state of the mirror.}
  - {name: write, description: Change the state of the mirror.}
  - {name: process, description: 'Health probes, metrics and the web UI.'}

paths:
  /:
    get:
      operationId: getRoot
      summary: Redirect to the web UI. A controller or worker redirects only requests that accept text/html, and passes others to uReplicator's REST API.
      tags: [process]
      x-roles: [worker, controller]
      x-access: public
      responses:
        '302': {description: Redirect to the web UI., headers: {Location: {schema: {type: string}}}}
  /ui/:
    get:
      operationId: getPage
      summary: Get the web UI.
      tags: [process]
      x-roles: [worker, controller]
      x-access: public
      responses:
        '200': {description: The web UI., content: {text/html: {schema: {type: string}}}}
  /healthz:
    get:
      operationId: getHealth
      summary: Check that the process is alive.
      tags: [process]
      x-roles: [worker, controller]
      x-access: public
      responses:
        '200':
          description: The process is alive.
          headers:
            Causeway-Deployment:
              description: Identifies the deployment. Only a process of `causeway run` sends this header.
              required: false
              schema: {type: string}
          content: {application/json: {schema: {type: object, required: [status], properties: {status: {type: string, enum: [alive]}}}}}
  /readyz:
    get:
      operationId: getReadiness
      summary: Check whether every route is healthy. Do not use this path as the probe of a pod, because an outage makes it fail on all processes.
      tags: [process]
      x-roles: [worker, controller]
      x-access: public
      responses:
        '200': {description: Every route is healthy., content: {application/json: {schema: {$ref: '#/components/schemas/Readiness'}}}}
        '503': {description: 'A route is not healthy, or there is no route.', content: {application/json: {schema: {$ref: '#/components/schemas/Readiness'}}}}
  /startupz:
    get:
      operationId: getStartup
      summary: Check whether the process has reached its clusters and joined its deployment. After the first success, this check always succeeds.
      tags: [process]
      x-roles: [worker, controller]
      x-access: public
      responses:
        '200': {description: The process has started., content: {application/json: {schema: {$ref: '#/components/schemas/Readiness'}}}}
        '503': {description: The process is still starting., content: {application/json: {schema: {$ref: '#/components/schemas/Readiness'}}}}
  /metrics:
    get:
      operationId: getMetrics
      summary: Get Prometheus metrics.
      tags: [process]
      x-roles: [worker, controller]
      x-access: metrics
      responses:
        '200': {description: Metrics in the Prometheus text format., content: {text/plain: {schema: {type: string}}}}
  /api/v1/whoami:
    get:
      operationId: getCaller
      summary: Get the name and the role of the request's token.
      tags: [process]
      x-roles: [worker, controller]
      x-forwarded: false
      x-access: read
      responses:
        '200': {description: The caller., content: {application/json: {schema: {$ref: '#/components/schemas/Caller'}}}}
  /api/v1/log-level:
    get:
      operationId: getLogLevel
      summary: Get the log level of the responding process.
      tags: [process]
      x-roles: [worker, controller]
      x-forwarded: false
      x-access: read
      responses:
        '200': {description: The log level., content: {application/json: {schema: {$ref: '#/components/schemas/LogLevel'}}}}
    put:
      operationId: setLogLevel
      summary: Set the log level of the responding process. It lasts until the next restart or reload. The request is not forwarded.
      tags: [process]
      x-roles: [worker, controller]
      x-forwarded: false
      x-access: operator
      security: [{token: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [level], properties: {level: {type: string, enum: [trace, debug, info, warn, error]}}, additionalProperties: false}
            example: {level: info}
      responses:
        '200': {description: The new log level., content: {application/json: {schema: {$ref: '#/components/schemas/LogLevel'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '422': {$ref: '#/components/responses/Invalid'}
  /debug/pprof/{profile}:
    get:
      operationId: getProfile
      summary: Get a Go profile of the responding process. The request needs server.pprof.
      tags: [process]
      x-roles: [worker, controller]
      x-access: operator
      parameters:
        - {name: profile, in: path, required: true, description: The kind of profile. The name profile means CPU., schema: {type: string, enum: [profile, heap, allocs, goroutine]}}
        - {name: seconds, in: query, description: How long to record a CPU profile., allowEmptyValue: true, schema: {type: integer, minimum: 1, maximum: 120, default: 30}}
        - {name: debug, in: query, description: '0 returns the pprof format, and 1 or 2 returns text. A CPU profile ignores it.', allowEmptyValue: true, schema: {type: integer, minimum: 0, default: 0}}
      responses:
        '200': {description: The profile., content: {application/octet-stream: {schema: {type: string, format: binary}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/Conflict'}
        '422': {$ref: '#/components/responses/Invalid'}
  /api/v1/openapi.yaml:
    get:
      operationId: getOpenAPI
      summary: Get this OpenAPI document.
      tags: [process]
      x-roles: [worker, controller]
      x-forwarded: false
      x-access: public
      responses:
        '200': {description: This document., content: {application/yaml: {schema: {type: object}}}}

  /api/v1/routes:
    get:
      operationId: listRoutes
      summary: List the clusters and the routes with their health.
      tags: [read]
      x-roles: [worker, controller]
      x-forwarded: false
      x-access: read
      responses:
        '200': {description: The clusters and routes., content: {application/json: {schema: {$ref: '#/components/schemas/RouteList'}}}}
    post:
      operationId: addRoute
      summary: Add a route between two clusters of the configuration.
      tags: [write]
      x-roles: [worker, controller]
      x-forwarded: false
      x-access: operator
      security: [{token: []}]
      parameters:
        - name: restore
          in: query
          description: The definition is from a backup, and may be that of a reverse direction.
          schema: {type: boolean, default: false}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/RouteSpec'}
            example: {name: default, source: a, target: b}
      responses:
        '201': {description: The route was added., content: {application/json: {schema: {$ref: '#/components/schemas/RouteInfo'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '409': {$ref: '#/components/responses/Conflict'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/routes/{name}:
    parameters: [{$ref: '#/components/parameters/routeName'}]
    get:
      operationId: getRoute
      summary: Get a route with its health.
      tags: [read]
      x-roles: [worker, controller]
      x-forwarded: false
      x-access: read
      responses:
        '200': {description: The route., content: {application/json: {schema: {$ref: '#/components/schemas/RouteInfo'}}}}
        '404': {$ref: '#/components/responses/NotFound'}
        '503': {$ref: '#/components/responses/Unavailable'}
    delete:
      operationId: removeRoute
      summary: Stop and remove a route that was added at run time. Its checkpoints are kept.
      tags: [write]
      x-roles: [worker, controller]
      x-forwarded: false
      x-access: operator
      security: [{token: []}]
      responses:
        '204': {description: The route was removed.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/Conflict'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/routes/{name}/pause:
    parameters: [{$ref: '#/components/parameters/routeName'}]
    post:
      operationId: pauseRoute
      summary: Pause all partitions of a route.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      responses:
        '200': {description: The route is paused., content: {application/json: {schema: {$ref: '#/components/schemas/RouteInfo'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/routes/{name}/resume:
    parameters: [{$ref: '#/components/parameters/routeName'}]
    post:
      operationId: resumeRoute
      summary: Resume a paused route.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      responses:
        '200': {description: The route is no longer paused., content: {application/json: {schema: {$ref: '#/components/schemas/RouteInfo'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/status:
    get:
      operationId: getStatus
      summary: Get the status of the process, and the verdict on its route. Every controller returns the leader's verdict, or a partial one if no leader responds.
      tags: [read]
      x-roles: [worker, controller]
      x-forwarded: false
      x-access: read
      responses:
        '200': {description: The status., content: {application/json: {schema: {$ref: '#/components/schemas/Status'}}}}
  /api/v1/config:
    get:
      operationId: getConfig
      summary: Get the effective configuration of the responding process, with secrets masked. It is not forwarded.
      tags: [read]
      x-roles: [worker, controller]
      x-forwarded: false
      x-access: viewer
      responses:
        '200':
          description: The configuration.
          content:
            application/json:
              schema:
                type: object
                required: [yaml]
                properties:
                  yaml: {type: string, description: "The configuration as YAML. Empty if the process was configured only with uReplicator's options."}
                  defaults: {type: string, description: The default configuration as YAML.}
        '401': {$ref: '#/components/responses/Unauthorized'}
  /api/v1/topics:
    get:
      operationId: listTopics
      summary: List topics with their totals. A worker lists only the topics of its own partitions.
      tags: [read]
      x-roles: [worker, controller]
      x-access: read
      parameters:
        - {name: topic, in: query, description: Return only this topic., schema: {type: string}}
        - name: trend
          in: query
          description: Include the last 15 minutes of this metric for each topic.
          allowEmptyValue: true
          schema: {type: string, enum: [records_per_second, bytes_per_second, lag_records, lag_seconds, recovery_point_seconds]}
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
        - name: sort
          in: query
          description: The field to sort by. Prefix it with - for descending order.
          allowEmptyValue: true
          schema:
            type: string
            enum:
              [topic, -topic, lag_records, -lag_records, lag_seconds, -lag_seconds, records_per_second, -records_per_second,
               bytes_per_second, -bytes_per_second, recovery_point_seconds, -recovery_point_seconds]
        - {$ref: '#/components/parameters/filter'}
      responses:
        '200': {description: A page of topics., content: {application/json: {schema: {$ref: '#/components/schemas/TopicList'}}}}
        '422': {$ref: '#/components/responses/Invalid'}
    post:
      operationId: addTopic
      summary: Start mirroring a topic. The partition count defaults to that of the source topic.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/NewTopic'}
            example: {topic: orders}
      responses:
        '201': {description: The topic was added., content: {application/json: {schema: {$ref: '#/components/schemas/NewTopic'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/Conflict'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/topics/{topic}:
    parameters: [{$ref: '#/components/parameters/topic'}]
    get:
      operationId: getTopic
      summary: Get one topic with its partitions.
      tags: [read]
      x-roles: [worker, controller]
      x-access: read
      responses:
        '200': {description: The topic., content: {application/json: {schema: {$ref: '#/components/schemas/Topic'}}}}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/NoLeader'}
    delete:
      operationId: removeTopic
      summary: Stop mirroring a topic. Its checkpoints are retained.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      responses:
        '204': {description: The topic was removed.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/topics/{topic}/expand:
    parameters: [{$ref: '#/components/parameters/topic'}]
    post:
      operationId: expandTopic
      summary: Increase the number of mirrored partitions. The limit is the partition count of the source topic, if that is known.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [partitions], properties: {partitions: {type: integer, format: int32}}, additionalProperties: false}
            example: {partitions: 6}
      responses:
        '202': {description: The expansion was accepted.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/topics/{topic}/pause:
    parameters: [{$ref: '#/components/parameters/topic'}]
    post:
      operationId: pauseTopic
      summary: Pause all partitions of a topic.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      responses:
        '202': {description: The pause was accepted.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/topics/{topic}/resume:
    parameters: [{$ref: '#/components/parameters/topic'}]
    post:
      operationId: resumeTopic
      summary: Resume all partitions of a topic.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      responses:
        '202': {description: The resume was accepted.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/topics/{topic}/partitions/{partition}/pause:
    parameters: [{$ref: '#/components/parameters/topic'}, {$ref: '#/components/parameters/partition'}]
    post:
      operationId: pausePartition
      summary: Pause a partition.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      responses:
        '202': {description: The pause was accepted.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/topics/{topic}/partitions/{partition}/resume:
    parameters: [{$ref: '#/components/parameters/topic'}, {$ref: '#/components/parameters/partition'}]
    post:
      operationId: resumePartition
      summary: Resume a partition.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      responses:
        '202': {description: The resume was accepted.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/topics/{topic}/limits:
    parameters: [{$ref: '#/components/parameters/topic'}]
    put:
      operationId: limitTopic
      summary: Limit the rate at which a topic is fetched from the source. This replaces the current limits.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Limits'}
            example: {records_per_second: 5000}
      responses:
        '202': {description: The limits were accepted.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/topics/{topic}/partitions/{partition}/limits:
    parameters: [{$ref: '#/components/parameters/topic'}, {$ref: '#/components/parameters/partition'}]
    put:
      operationId: limitPartition
      summary: Limit the rate at which a partition is fetched from the source. This replaces the current limits.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Limits'}
            example: {bytes_per_second: 1000000}
      responses:
        '202': {description: The limits were accepted.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/topics/{topic}/partitions/{partition}/retry:
    parameters: [{$ref: '#/components/parameters/topic'}, {$ref: '#/components/parameters/partition'}]
    post:
      operationId: retryPartition
      summary: Retry a halted partition immediately.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      responses:
        '202': {description: The retry was accepted.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/offsets/translate:
    get:
      operationId: translateOffsets
      summary: Translate a source offset, or the committed offsets of a consumer group, to target offsets. A controller covers all partitions, and a worker only its own.
      tags: [read]
      x-roles: [worker, controller]
      x-access: read
      parameters:
        - {name: topic, in: query, description: The source topic., allowEmptyValue: true, schema: {type: string}}
        - {name: partition, in: query, allowEmptyValue: true, schema: {type: integer, format: int32, minimum: 0}}
        - {name: offset, in: query, description: The source offset., allowEmptyValue: true, schema: {type: integer, format: int64, minimum: 0}}
        - {name: group, in: query, description: 'A consumer group on the source. Cannot be combined with topic, partition or offset.', allowEmptyValue: true, schema: {type: string}}
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
        - name: sort
          in: query
          description: The field to sort by. Prefix it with - for descending order.
          allowEmptyValue: true
          schema:
            type: string
            enum:
              [topic, -topic]
        - {$ref: '#/components/parameters/filter'}
      responses:
        '200': {description: A page of translations., content: {application/json: {schema: {$ref: '#/components/schemas/TranslationList'}}}}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/sync/apply:
    post:
      operationId: applyHeldConfigs
      summary: Apply the held config changes of topics, or list what they would delete if the body sets dry_run. The changes that a cutover has left held belong to the direction of that cutover.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/SyncApplyRequest'}
            example: {topics: [orders], confirmation: 5f0c2a9d41be7c03a8d6e912}
      responses:
        '200': {description: The topics with held changes. Check the status of each change., content: {application/json: {schema: {$ref: '#/components/schemas/HeldTopics'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '409': {$ref: '#/components/responses/Conflict'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/sync/plan:
    get:
      operationId: getSyncPlan
      summary: List the differences in topic configs and ACLs. This works even if sync is disabled. Both clusters are read again for each page.
      tags: [read]
      x-roles: [controller]
      x-access: read
      parameters:
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
        - name: sort
          in: query
          description: The field to sort by. Prefix it with - for descending order.
          allowEmptyValue: true
          schema:
            type: string
            enum:
              [status, -status]
        - {$ref: '#/components/parameters/filter'}
      responses:
        '200': {description: 'A page of the plan. If a cluster cannot be read, the error field of configs or acls is set.', content: {application/json: {schema: {$ref: '#/components/schemas/SyncPlan'}}}}
        '409': {$ref: '#/components/responses/Conflict'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/NoLeader'}
  /api/v1/schemas:
    get:
      operationId: listSubjects
      summary: List the subjects of the source schema registry, and the state of each on the standby. The response has the leader's latest comparison, so the request reads no registry.
      tags: [read]
      x-roles: [controller]
      x-access: read
      parameters:
        - {name: topic, in: query, description: Return only the subjects that are named after this source topic., allowEmptyValue: true, schema: {type: string}}
        - {name: state, in: query, description: Return only the subjects in this state., allowEmptyValue: true, schema: {$ref: '#/components/schemas/SubjectState'}}
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
        - name: sort
          in: query
          description: The field to sort by. Prefix it with - for descending order. States are sorted from best to worst.
          allowEmptyValue: true
          schema:
            type: string
            enum:
              [subject, -subject, topic, -topic, state, -state, versions, -versions]
        - {$ref: '#/components/parameters/filter'}
      responses:
        '200': {description: 'A page of subjects. If the route does not sync schemas, enabled is false and the page is empty.', content: {application/json: {schema: {$ref: '#/components/schemas/SubjectList'}}}}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/NoLeader'}
  /api/v1/dead-letters/{topic}:
    parameters: [{$ref: '#/components/parameters/topic'}]
    get:
      operationId: listDeadLetters
      summary: List the dead letters of a source topic that have not been replayed. The dead-letter topic is read again for each page.
      tags: [read]
      x-roles: [controller]
      x-access: read
      parameters:
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
        - name: sort
          in: query
          description: The field to sort by. Prefix it with - for descending order.
          allowEmptyValue: true
          schema:
            type: string
            enum:
              [time, -time, offset, -offset, bytes, -bytes]
        - {$ref: '#/components/parameters/filter'}
      responses:
        '200': {description: A page of dead letters., content: {application/json: {schema: {$ref: '#/components/schemas/DeadLetterList'}}}}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/NoLeader'}
  /api/v1/dead-letters/{topic}/retry:
    parameters: [{$ref: '#/components/parameters/topic'}]
    post:
      operationId: retryDeadLetters
      summary: Replay the dead letters of a source topic. They go to the target partitions that rejected them. The request blocks until the replay is complete.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      responses:
        '200': {description: The result of the replay., content: {application/json: {schema: {$ref: '#/components/schemas/DeadLetters'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/Conflict'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/topics/{topic}/partitions/{partition}/reset:
    parameters: [{$ref: '#/components/parameters/topic'}, {$ref: '#/components/parameters/partition'}]
    post:
      operationId: resetPartition
      summary: Reset the source offset from which a partition is mirrored. Moving backward copies records again, and moving forward skips records.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Reset'}
            example: {to: earliest}
      responses:
        '202': {description: The reset was accepted.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/Conflict'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/topics/{topic}/partitions/{partition}/move:
    parameters: [{$ref: '#/components/parameters/topic'}, {$ref: '#/components/parameters/partition'}]
    post:
      operationId: movePartition
      summary: Move a partition to a worker and pin it there. An empty worker name unpins the partition.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [worker], properties: {worker: {type: string}}, additionalProperties: false}
            example: {worker: mirror-1}
      responses:
        '202': {description: The move was accepted.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/partitions:
    get:
      operationId: listPartitions
      summary: List the partitions of all topics or of one topic. A worker lists only its own partitions.
      tags: [read]
      x-roles: [worker, controller]
      x-access: read
      parameters:
        - {name: topic, in: query, description: Return only the partitions of this topic., schema: {type: string}}
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
        - name: sort
          in: query
          description: The field to sort by. Prefix it with - for descending order.
          allowEmptyValue: true
          schema:
            type: string
            enum:
              [topic, -topic, state, -state, lag_records, -lag_records, lag_bytes, -lag_bytes, lag_seconds, -lag_seconds, records_per_second,
               -records_per_second, bytes_per_second, -bytes_per_second, recovery_point_seconds, -recovery_point_seconds]
        - {$ref: '#/components/parameters/filter'}
      responses:
        '200': {description: A page of partitions., content: {application/json: {schema: {$ref: '#/components/schemas/PartitionList'}}}}
        '422': {$ref: '#/components/responses/Invalid'}
  /api/v1/worker/report:
    get:
      operationId: getWorkerReport
      summary: Get the facts from which the leader derives the verdict. The format is internal.
      tags: [read]
      x-roles: [worker]
      x-access: read
      parameters:
        - {name: since, in: query, allowEmptyValue: true, description: The revision of an earlier response. The response may then omit the unchanged partitions., schema: {type: string}}
      responses:
        '200':
          description: The conditions, partitions and excluded topics of the worker.
          headers: {Causeway-Session: {description: 'The session of the worker if the request has named it, or else none.', schema: {type: string}}}
          content: {application/json: {schema: {type: object, required: [conditions, partitions, excluded, revision, incremental], additionalProperties: {}}}}
        '422': {$ref: '#/components/responses/Invalid'}
  /api/v1/worker/confirm-target:
    get:
      operationId: confirmTarget
      summary: Check that the target still has the records that it acknowledged to the worker.
      tags: [read]
      x-roles: [worker]
      x-access: read
      parameters:
        - {name: topic, in: query, description: The source topic. Defaults to all topics., schema: {type: string}}
      responses:
        '204': {description: The target has the records.}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/worker/translate:
    get:
      operationId: translateOffsetOnWorker
      summary: Translate a source offset on the worker. The parameters are those of /api/v1/offsets/translate.
      tags: [read]
      x-roles: [worker]
      x-access: read
      parameters:
        - {name: topic, in: query, required: true, schema: {type: string}}
        - {name: partition, in: query, allowEmptyValue: true, schema: {type: integer, format: int32, minimum: 0}}
        - {name: offset, in: query, required: true, schema: {type: integer, format: int64, minimum: 0}}
      responses:
        '200': {description: A list with one translation., content: {application/json: {schema: {$ref: '#/components/schemas/TranslationList'}}}}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/worker/commit:
    post:
      operationId: commitCheckpoints
      summary: Make a worker commit its checkpoints now. The leader sends this request for group sync, so it is allowed with server.read_only.
      tags: [write]
      x-roles: [worker]
      x-access: operator
      security: [{token: []}]
      responses:
        '204': {description: The worker has attempted the commit.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
  /api/v1/excluded-topics:
    get:
      operationId: listExcludedTopics
      summary: List the source topics that are not mirrored, with the reasons. A worker lists only the assigned topics that it does not copy.
      tags: [read]
      x-roles: [worker, controller]
      x-access: read
      parameters:
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
        - name: sort
          in: query
          description: The field to sort by. Prefix it with - for descending order.
          allowEmptyValue: true
          schema:
            type: string
            enum:
              [topic, -topic, reason, -reason]
        - {$ref: '#/components/parameters/filter'}
      responses:
        '200': {description: A page of excluded topics., content: {application/json: {schema: {$ref: '#/components/schemas/ExcludedList'}}}}
        '422': {$ref: '#/components/responses/Invalid'}
  /api/v1/events:
    get:
      operationId: listEvents
      summary: List or stream events. The order is oldest first (newest first with sort=-id). A client that accepts text/event-stream receives a stream.
      tags: [read]
      x-roles: [worker, controller]
      x-access: read
      parameters:
        - {name: since, in: query, description: Return only events with a greater ID., allowEmptyValue: true, schema: {type: integer, format: int64, minimum: 0, maximum: 9223372036854775807, default: 0}}
        - {name: type, in: query, description: Return only events of this type. Empty means all types., allowEmptyValue: true, schema: {$ref: '#/components/schemas/EventType'}}
        - {name: topic, in: query, description: Return only the events of this source topic., schema: {type: string}}
        - {name: wait, in: query, description: 'How long to wait for the first event, such as 30s. The maximum is 10m.', schema: {type: string, default: 0s}}
        - {name: sort, in: query, description: id or -id., allowEmptyValue: true, schema: {type: string, enum: [id, -id]}}
        - {$ref: '#/components/parameters/limit'}
        - {name: after, in: query, description: An alias of since., allowEmptyValue: true, schema: {type: integer, format: int64, minimum: 0, maximum: 9223372036854775807}}
        - {$ref: '#/components/parameters/filter'}
      responses:
        '200':
          description: A page of events, or a stream of server-sent events.
          content:
            application/json: {schema: {$ref: '#/components/schemas/EventList'}}
            text/event-stream: {schema: {type: string}}
        '422': {$ref: '#/components/responses/Invalid'}
  /api/v1/history:
    get:
      operationId: getHistory
      summary: Get the last hour of a metric for one topic or the whole route. Samples are taken every 10 s and stored in memory.
      tags: [read]
      x-roles: [worker, controller]
      x-access: read
      parameters:
        - {name: metric, in: query, required: true, schema: {type: string, enum: [records_per_second, bytes_per_second, lag_records, lag_seconds, recovery_point_seconds]}}
        - {name: topic, in: query, description: The source topic. Defaults to the whole route., schema: {type: string}}
        - {name: since, in: query, description: 'The start of the range: an RFC 3339 time, or a duration before now such as 15m.', schema: {type: string}}
      responses:
        '200': {description: The samples., content: {application/json: {schema: {$ref: '#/components/schemas/History'}}}}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/NoLeader'}
  /api/v1/wait:
    get:
      operationId: waitForLag
      summary: Wait until the target has all records that were in the source at the time of the request.
      description: >-
        The wait does not succeed while the lag of a partition is unknown, or while a condition means that the target may lack records.
        A paused partition without lag is caught up. Records of open transactions count as lag.
      tags: [read]
      x-roles: [worker, controller]
      x-access: read
      parameters:
        - {name: topic, in: query, description: The source topic. Defaults to all topics., schema: {type: string}}
        - {name: lag, in: query, description: 'The maximum acceptable lag, in records.', allowEmptyValue: true, schema: {type: integer, format: int64, minimum: 0, maximum: 9223372036854775807, default: 0}}
        - {name: timeout, in: query, description: How long to wait. The maximum is 10m., schema: {type: string, default: 30s}}
      responses:
        '200': {description: The mirror has caught up., content: {application/json: {schema: {$ref: '#/components/schemas/Waited'}}}}
        '404': {$ref: '#/components/responses/NotFound'}
        '408': {description: The wait timed out., content: {application/json: {schema: {$ref: '#/components/schemas/Waited'}}}}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}

  /api/v1/groups:
    get:
      operationId: listGroups
      summary: List the consumer groups that are selected for sync. Their partitions are omitted. The list is empty if group sync is off.
      tags: [read]
      x-roles: [controller]
      x-access: read
      parameters:
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
        - name: sort
          in: query
          description: The field to sort by. Prefix it with - for descending order. States are sorted from best to worst.
          allowEmptyValue: true
          schema:
            type: string
            enum:
              [group, -group, state, -state, partition_count, -partition_count, last_sync, -last_sync]
        - {$ref: '#/components/parameters/filter'}
      responses:
        '200': {description: A page of consumer groups., content: {application/json: {schema: {$ref: '#/components/schemas/GroupList'}}}}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/NoLeader'}
  /api/v1/groups/{group}:
    parameters: [{$ref: '#/components/parameters/group'}]
    get:
      operationId: getGroup
      summary: Get the source and target offsets of a consumer group. They are those of the latest round of group sync.
      tags: [read]
      x-roles: [controller]
      x-access: read
      responses:
        '200': {description: The consumer group., content: {application/json: {schema: {$ref: '#/components/schemas/Group'}}}}
        '404': {$ref: '#/components/responses/NotFound'}
        '503': {$ref: '#/components/responses/NoLeader'}
  /api/v1/groups/{group}/sync:
    parameters: [{$ref: '#/components/parameters/group'}]
    post:
      operationId: syncGroup
      summary: Run a round of group sync now, and return the result for one consumer group.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      parameters:
        - name: force
          in: query
          description: Replace the offsets that a consumer or another route has committed on the target, also in promoted topics. A group with members is never changed.
          schema: {type: boolean, default: false}
        - {name: topics, in: query, description: Limit force to the source topics with these names., schema: {type: array, items: {type: string}}}
      responses:
        '200': {description: The consumer group after the round., content: {application/json: {schema: {$ref: '#/components/schemas/Group'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/cutovers:
    get:
      operationId: listCutovers
      summary: List the recent cutovers. The oldest is first, and partitions, groups and changes are omitted.
      tags: [read]
      x-roles: [controller]
      x-access: read
      parameters:
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
        - {$ref: '#/components/parameters/filter'}
      responses:
        '200': {description: A page of plans., content: {application/json: {schema: {$ref: '#/components/schemas/CutoverList'}}}}
        '409': {$ref: '#/components/responses/CutoverRefused'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
    post:
      operationId: startCutover
      summary: Start a cutover, or return its plan if the body sets dry_run. If the cutover is running or done already, return that plan.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/CutoverRequest'}}}}
      responses:
        '200': {description: 'The plan. Poll it until its state is no longer running.', content: {application/json: {schema: {$ref: '#/components/schemas/Cutover'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '409': {$ref: '#/components/responses/CutoverRefused'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/cutovers/{id}:
    parameters: [{name: id, in: path, required: true, description: The ID of the plan., schema: {type: string}}]
    get:
      operationId: getCutover
      summary: Show the progress of a cutover, or its report when it is done.
      tags: [read]
      x-roles: [controller]
      x-access: read
      responses:
        '200': {description: The plan., content: {application/json: {schema: {$ref: '#/components/schemas/Cutover'}}}}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/CutoverRefused'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/cutovers/{id}/cancel:
    parameters: [{name: id, in: path, required: true, description: The ID of the plan., schema: {type: string}}]
    post:
      operationId: cancelCutover
      summary: Cancel a cutover for the topics for which it has changed nothing yet.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      responses:
        '200': {description: The plan., content: {application/json: {schema: {$ref: '#/components/schemas/Cutover'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/CutoverRefused'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/placement:
    get:
      operationId: getPlacement
      summary: List the topics of one direction with their cutover stage. The server resolves the destination of a cutover with it.
      tags: [read]
      x-roles: [controller]
      x-access: read
      parameters:
        - {name: discover, in: query, description: Run discovery first., schema: {type: boolean, default: false}}
      responses:
        '200': {description: The topics., content: {application/json: {schema: {$ref: '#/components/schemas/Placement'}}}}
        '409': {$ref: '#/components/responses/CutoverRefused'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/placement/{topic}:
    parameters: [{$ref: '#/components/parameters/topic'}]
    get:
      operationId: getTopicHistory
      summary: Show what one direction has stored about a topic. The server finds the direction of a removed topic with it.
      tags: [read]
      x-roles: [controller]
      x-access: read
      responses:
        '200': {description: The history., content: {application/json: {schema: {$ref: '#/components/schemas/TopicHistory'}}}}
        '409': {$ref: '#/components/responses/CutoverRefused'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/readiness:
    get:
      operationId: getFailoverReadiness
      summary: Show what a failover would leave behind if the source were lost now. Both clusters are read.
      tags: [read]
      x-roles: [controller]
      x-access: read
      parameters:
        - name: topics
          in: query
          description: Regular expressions that match whole source topic names. The default is the whole route.
          schema: {type: array, items: {type: string}}
      responses:
        '200': {description: The readiness of the route., content: {application/json: {schema: {$ref: '#/components/schemas/FailoverReadiness'}}}}
        '409': {$ref: '#/components/responses/CutoverRefused'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/gaps:
    get:
      operationId: listGaps
      summary: List the known gaps. These are ranges of offsets that one cluster has or had and the other cluster lacks. The request for the first page measures the records that cutovers have left on the old source.
      tags: [read]
      x-roles: [controller]
      x-access: read
      parameters:
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
        - {$ref: '#/components/parameters/filter'}
      responses:
        '200': {description: A page of known gaps., content: {application/json: {schema: {$ref: '#/components/schemas/GapList'}}}}
        '409': {$ref: '#/components/responses/CutoverRefused'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/gateways:
    get:
      operationId: listGateways
      summary: List the gateways that follow the route, with their clients. Both directions of a route have the same list.
      tags: [read]
      x-roles: [controller]
      x-access: read
      responses:
        '200': {description: The gateways in the order of their IDs., content: {application/json: {schema: {$ref: '#/components/schemas/GatewayList'}}}}
        '409': {$ref: '#/components/responses/Conflict'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/gateways/{id}:
    parameters: [{name: id, in: path, required: true, description: 'An ID, an instance, or * for all unresponsive gateways.', schema: {type: string}}]
    delete:
      operationId: removeGateway
      summary: End the registration of a gateway. Stop it and delete its state directory first. A gateway that still reports is not removed.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      responses:
        '204': {description: The gateway was removed.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/Conflict'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/gateway-reports:
    post:
      operationId: reportGateway
      summary: Register a gateway, and wait up to one second for the leader to pause or move its clients. Only causeway gateway sends this request.
      tags: [write]
      x-roles: [controller]
      x-access: gateway
      security: [{token: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/GatewayReport'}
            example: {id: gateway-1, instance: '1'}
      responses:
        '200': {description: The active cluster and whether the clients are paused., content: {application/json: {schema: {$ref: '#/components/schemas/GatewayDirective'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '409': {$ref: '#/components/responses/Conflict'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/gaps/accept:
    post:
      operationId: acceptGaps
      summary: Accept exactly the offsets of listed gaps. Nothing is accepted if a gap is not stored or has no end.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/AcceptGaps'}
            example: {gaps: [{topic: orders, cluster: a, cluster_topic: orders, code: stranded_records, kind: stranded, partition: 0, from: 5, to: 9, at: '2026-01-02T15:04:05Z'}]}
      responses:
        '200': {description: The gaps of the request., content: {application/json: {schema: {$ref: '#/components/schemas/AcceptGaps'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/CutoverRefused'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/gaps/records:
    post:
      operationId: readGapRecords
      summary: Read the first page of the committed records of a listed gap. For the next page, set from to next. The request changes nothing, but needs the operator role because it returns the contents of records.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Gap'}
            example: {topic: orders, cluster: a, cluster_topic: orders, code: stranded_records, kind: stranded, partition: 0, from: 5, to: 9, at: '2026-01-02T15:04:05Z'}
      responses:
        '200': {description: A page of records., content: {application/json: {schema: {$ref: '#/components/schemas/GapPage'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/CutoverRefused'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/promotions:
    get:
      operationId: listPromotions
      summary: List the promoted topics with their cutover offsets.
      tags: [read]
      x-roles: [controller]
      x-access: read
      parameters:
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
        - {$ref: '#/components/parameters/filter'}
      responses:
        '200': {description: A page of promoted topics., content: {application/json: {schema: {$ref: '#/components/schemas/PromotionList'}}}}
        '409': {$ref: '#/components/responses/CutoverRefused'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/workers:
    get:
      operationId: listWorkers
      summary: List the workers of the cluster, including those that have left.
      tags: [read]
      x-roles: [controller]
      x-access: read
      parameters:
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
        - name: sort
          in: query
          description: The field to sort by. Prefix it with - for descending order.
          allowEmptyValue: true
          schema:
            type: string
            enum:
              [id, -id, state, -state, partitions, -partitions, records_per_second, -records_per_second, bytes_per_second,
               -bytes_per_second]
        - {$ref: '#/components/parameters/filter'}
      responses:
        '200': {description: A page of workers., content: {application/json: {schema: {$ref: '#/components/schemas/WorkerList'}}}}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/NoLeader'}
  /api/v1/workers/{id}/drain:
    parameters: [{$ref: '#/components/parameters/worker'}]
    post:
      operationId: drainWorker
      summary: Move the partitions of all routes off a worker. The parameter `route` is not needed.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      responses:
        '202': {description: The drain was accepted.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/workers/{id}/enable:
    parameters: [{$ref: '#/components/parameters/worker'}]
    post:
      operationId: enableWorker
      summary: Allow partitions of all routes to be assigned to a drained worker again. The parameter `route` is not needed.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      responses:
        '202': {description: The worker was enabled.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/rebalance:
    post:
      operationId: rebalance
      summary: Recompute the assignment of partitions to workers.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      responses:
        '202': {description: The new assignment was accepted.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/backup:
    get:
      operationId: getBackup
      summary: Export the topics, settings, checkpoints and promotions of a route.
      tags: [read]
      x-roles: [controller]
      x-access: read
      responses:
        '200': {description: 'A backup, which POST /api/v1/restore accepts.', content: {application/json: {schema: {$ref: '#/components/schemas/Backup'}}}}
        '503': {$ref: '#/components/responses/NoLeader'}
  /api/v1/restore:
    post:
      operationId: restoreBackup
      summary: Restore the topics, settings, checkpoints and promotions that the route lacks. Nothing is replaced.
      tags: [write]
      x-roles: [controller]
      x-access: operator
      security: [{token: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Backup'}
            example: {v: 1}
      responses:
        '202':
          description: The backup was restored, except for the parts that the warnings describe.
          content: {application/json: {schema: {type: object, properties: {warnings: {type: array, items: {type: string}}, skipped: {type: array, items: {type: string}, description: The topics that were not restored.}}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}

components:
  securitySchemes:
    token: {type: http, scheme: bearer, description: 'A token of server.auth.tokens or server.auth.token_file. Reads need it too; see x-access. A server without tokens needs a loopback address or server.auth.disabled.'}

  parameters:
    topic: {name: topic, in: path, required: true, description: The source topic., example: orders, schema: {type: string}}
    partition: {name: partition, in: path, required: true, description: The partition number., example: 0, schema: {type: integer, format: int32, minimum: 0, maximum: 2147483647}}
    group: {name: group, in: path, required: true, description: The consumer group., example: billing, schema: {type: string}}
    routeName: {name: name, in: path, required: true, description: The name of the route., example: default, schema: {type: string}}
    worker: {name: id, in: path, required: true, description: The worker ID., example: mirror-1, schema: {type: string}}
    limit: {name: limit, in: query, description: The maximum number of items to return., allowEmptyValue: true, schema: {type: integer, minimum: 1, maximum: 100000, default: 100}}
    after: {name: after, in: query, description: The value of next from the previous page., schema: {type: string}}
    filter: {name: filter, in: query, description: Return only items that contain this text (case-insensitive)., schema: {type: string}}

  responses:
    Unauthorized:
      description: The token is missing or wrong.
      headers: {WWW-Authenticate: {schema: {type: string}}}
      content: {application/json: {schema: {$ref: '#/components/schemas/Failure'}}}
    Forbidden: {description: 'The token lacks the role (forbidden), the API is read-only (read_only), or a browser has sent the request from another site (cross_origin).', content: {application/json: {schema: {$ref: '#/components/schemas/Failure'}}}}
    NotFound: {description: 'The topic, partition or other resource does not exist.', content: {application/json: {schema: {$ref: '#/components/schemas/Failure'}}}}
    Conflict: {description: 'The request conflicts with the current state. For example, the topic is already mirrored, or an earlier reset is still in progress.', content: {application/json: {schema: {$ref: '#/components/schemas/Failure'}}}}
    CutoverRefused: {description: 'The cutover is refused, and the error code is that of its first blocker. The code conflict means that this controller cannot run cutovers.', content: {application/json: {schema: {$ref: '#/components/schemas/Failure'}}}}
    Invalid: {description: 'The query or body is invalid. The message names the key, the value and the reason.', content: {application/json: {schema: {$ref: '#/components/schemas/Failure'}}}}
    NoLeader: {description: The leading controller is unknown or unreachable., content: {application/json: {schema: {$ref: '#/components/schemas/Failure'}}}}
    Unavailable:
      description: ZooKeeper or Kafka is unavailable, there is no leader, or the server cannot read its token file.
      content: {application/json: {schema: {$ref: '#/components/schemas/Failure'}}}

  schemas:
    Caller:
      type: object
      required: [name, role]
      properties:
        name: {type: string, description: 'The name of the token: deployment for server.auth.token_file, and anonymous without a valid token.'}
        role:
          type: string
          enum: [none, viewer, operator, gateway]
          description: Without a valid token, the role is none. If the server has no tokens, every caller is an operator.
    LogLevel:
      type: object
      required: [id, level]
      properties:
        id: {type: string, description: The process that responded.}
        level: {type: string}
    Failure:
      type: object
      required: [code, message]
      properties:
        code: {type: string, description: A machine-readable error code., example: not_found}
        message: {type: string, description: A human-readable message.}
        blockers: {type: array, items: {$ref: '#/components/schemas/CutoverFinding'}, description: Why a cutover was refused. Absent for other errors.}
        summary: {$ref: '#/components/schemas/Summary'}
    TranslationList:
      type: object
      required: [items, next]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Translation'}}
        partial: {type: boolean, description: True if a worker translated a group. The partitions of other workers are then missing.}
        next: {$ref: '#/components/schemas/Next'}
    Translation:
      type: object
      required: [topic, partition, offset, target_topic, target_partition, target_offset, exact, reason]
      properties:
        topic: {type: string, description: The source topic.}
        partition: {type: integer, format: int32}
        offset: {type: integer, format: int64, description: The source offset.}
        target_topic: {type: string}
        target_partition: {type: integer, format: int32}
        target_offset: {$ref: '#/components/schemas/Offset'}
        exact: {type: boolean, description: 'True if target_offset is exactly the offset of the first record at or after the source offset (or of the next record to be written). If false, target_offset may be too low but is never too high.'}
        reason: {type: string, description: Why the target offset is unknown or not exact.}
    SyncPlan:
      type: object
      required: [items, next, configs, acls]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/SyncChange'}}
        next: {$ref: '#/components/schemas/Next'}
        configs: {$ref: '#/components/schemas/SyncState'}
        acls: {$ref: '#/components/schemas/SyncState'}
    SyncApplyRequest:
      type: object
      required: [topics]
      properties:
        topics: {type: array, items: {type: string}, description: The names of source topics or of their target topics.}
        dry_run: {type: boolean, description: Only list the changes. The viewer role is enough for that.}
        confirmation: {type: string, description: 'Required without dry_run. The confirmation of a dry run for the same topics. If the changes differ from those that it has listed, the response is 422, and nothing is applied.'}
    HeldTopics:
      type: object
      required: [items, unknown, confirmation]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/HeldTopic'}}
        unknown: {type: array, items: {type: string}, description: The requested topics that this direction neither mirrors nor has promoted. Only a dry run allows them.}
        confirmation: {type: string, description: Identifies the listed changes.}
    HeldTopic:
      type: object
      required: [topic, target_topic, cluster, changes, records, expired_records, effects, warning]
      properties:
        topic: {type: string, description: A source topic.}
        target_topic: {type: string, description: The topic whose configs change.}
        cluster: {type: string, description: The cluster of target_topic.}
        changes: {type: array, items: {$ref: '#/components/schemas/SyncChange'}, description: 'They are held in a dry run. Otherwise they are applied, or have the reason why they are not.'}
        records: {type: integer, description: The number of offsets that the topic has now.}
        expired_records: {type: integer, description: The number of offsets that are older than the new retention.ms.}
        effects: {type: array, items: {type: string}, description: The ways in which the topic would delete records.}
        warning: {type: string, description: 'Why the topic may have records that the source never had, or empty.'}
    SyncState:
      type: object
      required: [enabled, error]
      properties:
        enabled: {type: boolean}
        last_sync: {type: string, format: date-time, description: The end of the last successful round. Absent if the current leader has had none.}
        error: {type: string, description: 'Why the differences are unknown, or empty.'}
    SyncChange:
      type: object
      required: [kind, action, topic, name, current, desired, status, reason]
      properties:
        kind: {type: string, enum: [configs, acls]}
        action: {type: string, enum: [set, create, delete]}
        topic: {type: string, description: The target topic of a config. Empty for an ACL.}
        name: {type: string, description: 'The config key, * for all configs of the topic, or the ACL as text.'}
        current: {type: string, description: The value of the config on the target.}
        desired: {type: string, description: The value that the config should have.}
        status: {type: string, enum: [pending, waiting, withheld, held, skipped, blocked, applied], description: The next round applies a pending change if sync is enabled. A held change would let the topic delete records earlier. A blocked change needs an operator.}
        reason: {type: string, description: Why the change is not pending.}
    SubjectList:
      type: object
      required: [items, next, enabled, ended, age_seconds, states]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Subject'}}
        next: {$ref: '#/components/schemas/Next'}
        enabled: {type: boolean, description: False if the route does not sync schemas. The fields source and target are then absent.}
        ended: {type: boolean, description: True if a cutover has moved all topics. This direction then copies nothing.}
        source: {$ref: '#/components/schemas/SchemaRegistry'}
        target: {$ref: '#/components/schemas/SchemaRegistry'}
        compared_at: {type: string, format: date-time, description: When both registries were last read. Absent if the current leader has not read both.}
        age_seconds: {type: number, description: 'The time since compared_at, or -1 if that field is absent.'}
        states: {type: object, additionalProperties: {type: integer}, description: The number of subjects in each state. The filters do not affect it.}
    SchemaRegistry:
      type: object
      required: [cluster, url]
      properties:
        cluster: {type: string}
        url: {type: string, description: The URL without credentials.}
        mode: {type: string, description: 'The mode of the registry, such as READWRITE or IMPORT. Absent if it is unknown.'}
        error: {type: string, description: Why the latest read has failed. Absent if it has succeeded.}
    Subject:
      type: object
      required: [subject, state, versions, copied, only_on_target]
      properties:
        subject: {type: string, description: The name in the source registry.}
        target_subject: {type: string, description: The name in the target registry. Absent if the subject is not selected.}
        topic: {type: string, description: The source topic after which the subject is named. Absent if the route has no such topic.}
        state: {$ref: '#/components/schemas/SubjectState'}
        reason: {type: string, description: Why the subject is not synced.}
        versions: {type: integer, description: 'The number of versions on the source, including the soft-deleted ones.'}
        copied: {type: integer, description: The number of those versions that the target has with the same ID.}
        only_on_target: {type: integer, description: The number of versions that the source does not have. The sync keeps them.}
    SubjectState:
      type: string
      enum: [synced, differs, relocated, not_selected, pending, failed, changed, conflict]
      description: |
        The worst state of the versions and settings of a subject. From best to worst:
        - synced: the target has every version with the same ID.
        - differs: the target has every ID, but other settings, metadata, rules or deletions.
        - relocated: the target has every ID, but one of them under another version or subject.
        - not_selected: the subject is not synced, because no sampled record uses it. Rarer records may use it.
        - pending: the sync has not imported a version yet.
        - failed: the target cannot import a version, or has rejected it.
        - changed: the target has accepted an import, but has stored something else.
        - conflict: the target has another schema under the same ID.
    DeadLetterList:
      type: object
      required: [items, next]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/DeadLetter'}}
        next: {$ref: '#/components/schemas/Next'}
    DeadLetter:
      type: object
      required: [dead_letter_topic, dead_letter_partition, dead_letter_offset, topic, partition, offset, target_topic, target_partition, reason, time, timestamp, bytes]
      properties:
        dead_letter_topic: {type: string, description: The topic on the target cluster that stores the dead letter.}
        dead_letter_partition: {type: integer, format: int32}
        dead_letter_offset: {type: integer, format: int64}
        topic: {type: string, description: The source topic.}
        partition: {type: integer, format: int32, description: 'The source partition, or -1 if the dead letter does not contain it.'}
        offset: {$ref: '#/components/schemas/Offset'}
        target_topic: {type: string, description: The target topic that rejected the record.}
        target_partition: {type: integer, format: int32}
        reason: {type: string}
        time: {type: string, format: date-time, description: When the dead letter was written.}
        timestamp: {type: string, format: date-time, description: The timestamp of the original record.}
        bytes: {type: integer, description: The size of the key and value.}
    DeadLetters:
      type: object
      required: [topic, dead_letter_topic, put_back, refused, foreign]
      properties:
        topic: {type: string, description: The source topic.}
        dead_letter_topic: {type: string, description: The dead-letter topic on the target cluster.}
        put_back: {type: integer, description: Records that were written to their target topics.}
        refused: {type: integer, description: Records that were rejected again and appended to the dead-letter topic.}
        foreign: {type: integer, description: Records that were skipped because they are not dead letters of this topic.}
    Readiness:
      type: object
      required: [ready, reason, halted]
      properties:
        ready: {type: boolean}
        reason: {type: string, description: The most important problem. Empty if the request may not read the API.}
        halted: {type: array, description: 'Halted partitions, at most 100 for each cause. With several routes, each name starts with the route and a slash.', items: {type: string}}
        at_risk: {type: array, description: The same for degraded partitions. Absent if there are none., items: {type: string}}
        not_ready_routes: {type: object, description: The reason of each route that is not healthy., additionalProperties: {type: string}}
    Direction:
      type: string
      enum: [forward, reverse]
      description: The forward direction is that of the route's definition. A failback adds the reverse direction.
    RouteSpec:
      type: object
      required: [name, source, target]
      additionalProperties: false
      properties:
        name: {type: string, example: sjc1-dca1}
        direction: {type: string, nullable: true, enum: [forward, reverse, null], description: 'Only in the backup of a reverse direction.'}
        source: {type: string, description: The name of a cluster in the configuration.}
        target: {type: string, description: The name of a cluster in the configuration.}
        topics: {type: array, nullable: true, description: 'Patterns (RE2) of the topics to mirror. Without them, only topics that are added by hand are mirrored.', items: {type: string, nullable: true}}
        exclude_topics: {type: array, nullable: true, items: {type: string, nullable: true}}
        groups: {type: array, nullable: true, description: Patterns (RE2) of the consumer groups to sync., items: {type: string, nullable: true}}
        rename: {type: string, nullable: true, description: The template for target topic names.}
        mapping: {type: object, nullable: true, description: The target topic of single source topics., additionalProperties: {type: string, nullable: true}}
        start: {type: string, nullable: true, description: Like route.start.}
        sync_acls: {type: boolean, nullable: true}
        preserve_offsets: {type: boolean, nullable: true}
        like: {type: string, nullable: true, description: 'A route whose isolation, delivery, policies, limits and sync settings this route copies.'}
        offsets_group: {type: string, nullable: true, description: The group under which ZooKeeper stores the checkpoints.}
        original_names: {type: object, nullable: true, description: 'Only in the backup of a reverse direction: the source topics of the target topics whose names the rules alone do not reverse.', additionalProperties: {type: string, nullable: true}}
    RouteInfo:
      type: object
      required: [name, source, target, origin, direction, listed, has_opposite, paused, state, reason, status, summary]
      properties:
        name: {type: string, example: sjc1-dca1}
        direction: {$ref: '#/components/schemas/Direction'}
        source: {type: string, description: The name of a cluster in the configuration.}
        target: {type: string, description: The name of a cluster in the configuration.}
        topics: {type: array, description: 'Patterns (RE2) of the topics to mirror. Without them, only topics that are added by hand are mirrored.', items: {type: string}}
        exclude_topics: {type: array, items: {type: string}}
        groups: {type: array, description: Patterns (RE2) of the consumer groups to sync., items: {type: string}}
        rename: {type: string, description: The template for target topic names.}
        mapping: {type: object, description: The target topic of single source topics., additionalProperties: {type: string}}
        start: {type: string, description: Like route.start.}
        sync_acls: {type: boolean}
        preserve_offsets: {type: boolean}
        like: {type: string, description: 'A route whose isolation, delivery, policies, limits and sync settings this route copies.'}
        offsets_group: {type: string, description: The group under which ZooKeeper stores the checkpoints.}
        original_names: {type: object, description: 'In a reverse direction: the source topics of the target topics whose names the rules alone do not reverse.', additionalProperties: {type: string}}
        origin: {type: string, enum: [file, api]}
        listed: {type: boolean, description: False for a direction that has no topics. The list of routes omits such a direction.}
        has_opposite: {type: boolean, description: 'True if the other direction exists, with or without topics.'}
        paused: {type: boolean}
        state: {$ref: '#/components/schemas/RouteState'}
        reason: {type: string}
        status: {$ref: '#/components/schemas/Status'}
        summary: {$ref: '#/components/schemas/Summary'}
    Summary:
      type: object
      description: A short answer for a person, whose length does not depend on the number of partitions. Its texts are not an interface, and may have commands in backquotes. In a list of cutovers, it has only the headline.
      required: [headline]
      properties:
        headline: {type: string}
        facts: {type: array, items: {type: object, required: [label, text], properties: {label: {type: string}, text: {type: string}}}}
        exceptions: {type: array, description: The most important first., items: {$ref: '#/components/schemas/SummaryException'}}
        omitted: {type: string, description: Says what did not fit. The other fields of the response have everything.}
        next: {type: array, description: 'Commands with their purposes. An item without a command has whole sentences as its label.', items: {type: object, required: [label], properties: {label: {type: string}, command: {type: string}}}}
        risks:
          type: array
          description: The risks that a dry run has accepted, or could accept. Those that can destroy data are last.
          items:
            type: object
            required: [risk, consequence, destroys]
            properties:
              risk: {$ref: '#/components/schemas/Risk'}
              consequence: {type: string}
              destroys: {type: boolean, description: True if accepting the risk can destroy data.}
    SummaryException:
      type: object
      required: [label, condition, text]
      properties:
        label: {type: string, enum: [blocker, waits, error, warning, accepted, limit, note]}
        condition: {type: string}
        text: {type: string}
        remedy: {type: string}
    GroupAmount:
      type: object
      required: [groups, offsets]
      properties:
        groups: {type: integer}
        offsets: {type: integer, format: int64, description: 'The sum, or -1 if the amount of a group is unknown.'}
        most: {type: string, description: 'The group with the largest amount, or the first with an unknown one.'}
    RouteList:
      type: object
      required: [healthy, clusters, routes]
      properties:
        healthy: {type: boolean, description: 'True if the list is complete and not empty, and every route is healthy.'}
        clusters: {type: array, items: {type: object, required: [name], properties: {name: {type: string}}}}
        routes: {type: array, items: {$ref: '#/components/schemas/RouteInfo'}}
        problem: {type: string, description: Why the list may be incomplete. Absent if it is complete.}
    Status:
      type: object
      required: [id, role, version, leader, route, workers, uptime_seconds]
      properties:
        id: {type: string, description: 'The ID of the responding process. The role, version and uptime also describe this process.'}
        role: {type: string, enum: [worker, controller]}
        version: {type: string}
        leader: {type: string, description: 'The ID of the leading controller, or empty if no leader responds. A worker returns its own ID.'}
        route: {$ref: '#/components/schemas/Route'}
        workers: {type: integer, description: 'The number of live workers, or -1 if no leader responds.'}
        uptime_seconds: {type: number}
    Route:
      type: object
      description: The verdict on a route, with its totals.
      required:
        [name, healthy, caught_up, failover, failover_possible, failover_blockers, partial, state, summary, reason, remedy, conditions, warnings, partitions, lag_records,
         lag_seconds, recovery_point_seconds, records_per_second, bytes_per_second, spilled_bytes, held_back_records]
      properties:
        name: {type: string, example: sjc1-dca1}
        direction: {$ref: '#/components/schemas/Direction'}
        healthy: {type: boolean, description: 'True if everything was checked recently, and no condition is a warning or an error. Lag is not a problem by itself.'}
        caught_up: {type: boolean, description: 'True if the lag is 0, and nothing suggests that the target lacks records.'}
        failover: {type: string, enum: [ready, ready with limits, not ready, not assessed, ''], description: 'The failover readiness of the standby topics. It is not assessed if all topics are copy-only, and empty if the route has ended on purpose.'}
        failover_possible: {type: boolean, description: 'True if a failover would succeed if the source were lost now, whatever it would leave behind.'}
        failover_blockers: {type: array, nullable: true, items: {type: string}, description: 'The codes because of which that failover would be refused, or would wait.'}
        partial: {$ref: '#/components/schemas/Partial'}
        promoted: {type: boolean, description: 'True if all topics are promoted. The route then copies nothing, so it has no recovery point.'}
        state: {$ref: '#/components/schemas/RouteState'}
        summary: {type: string, description: One line about the condition that has set the state.}
        reason: {type: string, description: The summary with the details.}
        remedy: {type: string}
        conditions: {type: array, description: Sorted by importance. Conditions that are only consequences of another one are omitted., items: {$ref: '#/components/schemas/Condition'}}
        paused: {type: boolean, description: True if the route is paused. The state may name a problem instead.}
        unreachable: {type: string, enum: [source, target], description: The cluster that is unreachable. Absent otherwise.}
        topics: {type: integer, description: The number of source topics.}
        groups:
          type: object
          description: 'What the synced consumer groups would do if they moved now, according to the latest round of group sync. Absent if that is unknown.'
          required: [count, unknown, skipping, repeating]
          properties:
            count: {type: integer}
            unknown: {$ref: '#/components/schemas/GroupAmount'}
            skipping: {$ref: '#/components/schemas/GroupAmount'}
            repeating: {$ref: '#/components/schemas/GroupAmount'}
        not_covered: {type: array, items: {type: string}, description: 'The kinds of records that the recovery point does not cover, such as accepted gaps.'}
        behind:
          type: object
          description: 'The topics whose recovery points are unknown, or are over a minute earlier than the latest one. Absent if there are none.'
          required: [topics, count, others]
          properties:
            topics: {type: array, description: At most three. Empty if selected topics may have no copy., items: {type: string}}
            count: {type: integer}
            others: {type: string, format: date-time, description: The recovery point of the other topics.}
        delivery: {type: string, enum: [exactly-once, at-least-once], description: 'at-least-once if any partition has that mode. Absent if no partition has a worker.'}
        throttled: {type: string, description: A broker whose quota slows down a lagging partition. Absent otherwise.}
        partitions: {type: object, description: The number of partitions in each state., additionalProperties: {type: integer}}
        lag_records: {type: integer, format: int64, description: 'The sum over the partitions, or -1 if the lag of a partition is unknown.'}
        records_per_second: {type: number}
        bytes_per_second: {type: number}
        spilled_bytes: {type: integer, format: int64, minimum: 0, description: Bytes spilled to disk that have not been written to the target yet.}
        held_back_records: {type: integer, format: int64, minimum: 0, description: Records that open transactions on the source hold back. They are not part of the lag.}
        recovery_point_seconds: {type: number, minimum: -1, description: 'The maximum over the partitions, or -1 if the value of a partition is unknown.'}
        recovery_point: {type: string, format: date-time, description: 'The target has every record that was written before this time, apart from known gaps. Absent if no such time is proven.'}
        lag_seconds: {type: number, description: 'The maximum over the partitions, or -1 if it is unknown.'}
        warnings: {type: array, description: One line for each warning and error other than the one in reason., items: {type: string}}
        offsets: {type: object, description: 'With route.preserve_offsets, the number of running partitions for each value of their offsets field.', additionalProperties: {type: integer}}
        padding:
          type: object
          description: The progress of all partitions that are being padded. Absent if there are none.
          required: [offsets, remaining_offsets, seconds_remaining]
          properties:
            offsets: {type: integer, format: int64}
            remaining_offsets: {type: integer, format: int64}
            seconds_remaining: {type: number, description: 'The longest estimate of a partition, or -1 if there is none yet.'}
    RouteState: {type: string, enum: [starting, padding, mirroring, paused, suspended, degraded, draining, stopped, halted, unassigned, promoted, retired, failed]}
    Partial: {type: boolean, description: 'True if the response has only what the responding process sees, because it is a worker or no leader responds.'}
    Condition:
      type: object
      description: A problem, or a fact that an operator should know. The conditions of a partition have no summary and no remedy.
      required: [condition, code, severity, scope, message]
      properties:
        condition: {type: string, description: One of the stable conditions that docs/reference/runbook.md lists., example: partition_halted}
        code: {type: string, description: 'The reason. It is more detailed than the condition, and can change in any release.', example: acl_missing}
        severity: {type: string, enum: [info, warning, error]}
        scope: {type: string, enum: [deployment, route, topic, partition, group, resource]}
        subjects: {type: array, description: 'The affected topics, partitions, groups or resources; at most 100.', items: {type: string}}
        count: {type: integer, description: The number of all subjects.}
        workers: {type: array, description: The processes to which a condition of the route is limited., items: {type: string}}
        since: {type: string, format: date-time}
        message: {type: string, description: The details. May be empty.}
        summary: {type: string}
        remedy: {type: string}
        failover: {type: string, enum: [ready with limits, not ready], description: The best failover readiness with this condition. Absent if it has no effect.}
    TopicList:
      type: object
      required: [items, next]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Topic'}}
        partial: {$ref: '#/components/schemas/Partial'}
        next: {$ref: '#/components/schemas/Next'}
    Topic:
      type: object
      required: [topic, target_topic, partition_count, states, lag_records, lag_seconds, recovery_point_seconds, records_per_second, bytes_per_second]
      properties:
        topic: {type: string}
        target_topic: {type: string}
        origin:
          type: string
          enum: [discovered, manual, unknown]
          description: Whether a pattern or an operator added the topic; unknown if uReplicator added it. Workers omit it.
        partition_count: {type: integer}
        states: {type: object, description: The number of partitions in each state., additionalProperties: {type: integer}}
        lag_records: {type: integer, format: int64, description: 'The sum over the partitions, or -1 if the lag of a partition is unknown.'}
        lag_seconds: {type: number, description: 'The maximum over the partitions, or -1 if it is unknown.'}
        recovery_point_seconds: {type: number, minimum: -1, description: 'The maximum over the partitions, or -1 if the value of a partition is unknown.'}
        recovery_point: {type: string, format: date-time, description: 'The target has every record that was written before this time, apart from known gaps. Absent if no such time is proven.'}
        records_per_second: {type: number}
        bytes_per_second: {type: number}
        partitions: {type: array, description: Present only in the response for a single topic., items: {$ref: '#/components/schemas/Partition'}}
        trend:
          type: array
          description: Present only if requested. Values are ordered oldest first, with null for missing samples.
          items: {type: number, nullable: true}
    PartitionList:
      type: object
      required: [items, next]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Partition'}}
        partial: {$ref: '#/components/schemas/Partial'}
        next: {$ref: '#/components/schemas/Next'}
    Partition:
      type: object
      description: Unknown offsets are -1.
      required:
        [topic, partition, target_topic, target_partition, worker, state, reason, source_start, source_end, source_last_stable, position, acked,
         committed, target_end, lag_records, lag_bytes, lag_seconds, recovery_point_seconds, records_per_second, bytes_per_second, spilled_bytes, path,
         last_error, risk, held_back_records, copying]
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
        target_topic: {type: string}
        target_partition: {type: integer, format: int32}
        worker: {type: string}
        copying: {type: boolean, description: 'True if the worker knows which records the target has, and is copying the others or is waiting for new ones.'}
        conditions: {type: array, items: {$ref: '#/components/schemas/Condition'}}
        state: {$ref: '#/components/schemas/RouteState'}
        reason: {type: string}
        delivery: {type: string, enum: [exactly-once, at-least-once], description: The delivery mode of the worker. Absent without a worker.}
        throttled: {type: string, description: A broker whose quota slows down the route. Absent unless the partition lags.}
        source_topic_id: {type: string, description: The ID of the source topic. Absent if it is unknown or the source has no topic IDs.}
        source_start: {$ref: '#/components/schemas/Offset'}
        source_end: {$ref: '#/components/schemas/Offset'}
        source_last_stable: {$ref: '#/components/schemas/Offset'}
        position: {$ref: '#/components/schemas/Offset'}
        acked: {$ref: '#/components/schemas/Offset'}
        committed: {$ref: '#/components/schemas/Offset'}
        target_end: {$ref: '#/components/schemas/Offset'}
        lag_records: {type: integer, format: int64, description: 'The lag in records, or -1 if it is unknown.'}
        lag_bytes: {type: integer, format: int64, description: 'An estimate based on the average size of the mirrored records, or -1 if it is unknown.'}
        lag_seconds: {type: number}
        recovery_point_seconds: {type: number, minimum: -1, description: 'The age of the oldest source record that is not yet on the target. It is 0 if there is none, and -1 if it is unknown.'}
        records_per_second: {type: number}
        bytes_per_second: {type: number}
        spilled_bytes: {type: integer, format: int64, minimum: 0, description: Bytes that the worker has spilled to disk while the target is unavailable.}
        path: {type: string, description: 'raw or rewrite; empty before the first batch.', enum: ['', raw, rewrite]}
        last_error: {type: string}
        held_back_records: {type: integer, format: int64, minimum: 0, description: Records that open transactions on the source hold back. They are not part of the lag.}
        risk: {type: string, description: Why data may be missing from the target even if the partition is running. Usually empty.}
        offsets: {type: string, enum: [identical, different, unknown], description: 'With route.preserve_offsets, whether the records of a running partition have the same offsets on the target as on the source.'}
        unexpected_end: {type: integer, format: int64, description: 'The end of the latest target range in which the worker has found more offsets than its copies and markers need.'}
        continuity:
          type: object
          description: The evidence from which the leader derives keys_not_compared. Absent if the worker has copied every offset.
          additionalProperties: true
        offsets_reason: {type: string, description: Why the offsets are not identical.}
        shifted_offsets:
          type: array
          description: The ranges of source offsets whose records have other offsets on the target. A range is listed until the source has deleted it.
          items:
            type: object
            required: [from, to]
            properties:
              from: {type: integer, format: int64}
              to: {type: integer, format: int64, description: The offset after the range.}
              inexact: {type: boolean, description: 'The target offsets are unknown, and may also be identical.'}
        padding:
          type: object
          description: Present while the target partition is padded with filler records up to the source offset at which copying starts.
          required: [from, reached, to, seconds_remaining]
          properties:
            from: {$ref: '#/components/schemas/Offset'}
            reached: {$ref: '#/components/schemas/Offset'}
            to: {$ref: '#/components/schemas/Offset'}
            seconds_remaining: {type: number, description: 'An estimate from the mean rate so far, or -1 if there is none yet.'}
    Offset: {type: integer, format: int64, minimum: -1}
    ExcludedList:
      type: object
      required: [items, next]
      properties:
        items:
          type: array
          items: {type: object, required: [topic, reason], properties: {topic: {type: string}, reason: {type: string}}}
        partial: {$ref: '#/components/schemas/Partial'}
        next: {$ref: '#/components/schemas/Next'}
    EventList:
      type: object
      required: [items, next]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Event'}}
        partial: {$ref: '#/components/schemas/Partial'}
        next: {$ref: '#/components/schemas/Next'}
    Event:
      type: object
      description: >-
        The last occurrence of an event. An event that is repeated is listed again with a new id and a higher count.
        The new entry replaces the entry that has the same first_id.
      required: [id, time, type, severity, route, message, count, first_id, first_time]
      properties:
        id: {type: integer, format: int64, description: 'Always increases, even across restarts.'}
        time: {type: string, format: date-time}
        type: {$ref: '#/components/schemas/EventType'}
        severity: {type: string, enum: [info, warning, error]}
        route: {type: string}
        topic: {type: string}
        partition: {type: integer, format: int32}
        worker: {type: string}
        actor: {type: string, description: The name of the token that ran the command. Only command_accepted and gateway_state_restored have it.}
        message: {type: string}
        first_offset: {$ref: '#/components/schemas/Offset'}
        last_offset: {$ref: '#/components/schemas/Offset'}
        reason: {type: string}
        count: {type: integer, description: The number of occurrences.}
        first_id: {type: integer, format: int64, description: The ID of the first occurrence.}
        first_time: {type: string, format: date-time}
        partitions: {type: array, items: {type: integer, format: int32}, description: The partitions of all occurrences.}
        workers: {type: array, items: {type: string}, description: The workers that have reported the occurrences.}
    EventType:
      type: string
      enum:
        [topic_discovered, partitions_added, topic_deleted, route_degraded, route_recovered, disk_full, source_truncated, range_skipped,
         topic_recreated, source_diverged, checkpoint_missing, partition_halted, partition_recovered, target_changed, foreign_writer,
         duplicates_possible, delivery_degraded, drain_incomplete, loop_refused, loops_unseen, offsets_diverged, lease_lost, worker_joined, worker_lost,
         rebalance_started, rebalance_finished, leader_changed, config_synced, config_conflict, config_not_applied, acl_synced, schema_ids_reserved,
         schema_conflict,
         acl_sync_failed, group_sync_failed,
         topic_promoted, clients_switched, transactions_aborted, topic_retired, source_written_after_cutover,
         spill_started, spill_drained,
         spill_set_aside, spill_corrupt, spill_failed, checkpoint_overridden, certificate_expiring,
         pattern_matches_nothing, transaction_stalled, progress_group_failed, topic_deselected, config_reloaded, config_reload_failed,
         config_changed, command_accepted, gateways_changed, gateway_state_restored]
    History:
      type: object
      required: [metric, topic, interval_seconds, items]
      properties:
        metric: {type: string}
        topic: {type: string, description: Empty for the whole route.}
        interval_seconds: {type: number}
        partial: {$ref: '#/components/schemas/Partial'}
        items:
          type: array
          description: Oldest first. An unknown value is null.
          items: {type: object, required: [time, value], properties: {time: {type: string, format: date-time}, value: {type: number, nullable: true}}}
    Waited:
      type: object
      required: [topic, lag_records]
      properties:
        code: {type: string, description: Set to timeout if the status is 408.}
        message: {type: string}
        topic: {type: string}
        lag_records: {type: integer, format: int64, description: 'The remaining lag, or -1 if it is unknown.'}
        warnings: {type: array, description: Topics and patterns that are ignored or match nothing. Absent if there are none., items: {type: string}}
        partial: {type: boolean, description: 'True if a worker has responded for its own partitions. Other partitions may lag or be missing.'}
    NewTopic:
      type: object
      required: [topic]
      properties:
        topic: {type: string}
        partitions: {type: integer, format: int32, minimum: 0, maximum: 2147483647, nullable: true, description: 0 means the partition count of the source topic.}
        existing_copy: {type: boolean, nullable: true, description: Confirms that an earlier mirror has written the records of the target topic.}
      additionalProperties: false
    Limits:
      type: object
      description: Set at least one limit. An omitted limit or 0 means unlimited.
      minProperties: 1
      properties:
        records_per_second: {type: number, minimum: 0, nullable: true}
        bytes_per_second: {type: number, minimum: 0, nullable: true}
      additionalProperties: false
    Reset:
      type: object
      required: [to]
      properties:
        to: {description: 'earliest, latest, target, an offset as a number or as text, or a time (RFC 3339).', example: earliest}
      additionalProperties: false
    GroupList:
      type: object
      required: [items, next, sync]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Group'}}
        next: {$ref: '#/components/schemas/Next'}
        sync:
          type: object
          required: [enabled, interval_seconds, age_seconds, states, problems]
          properties:
            enabled: {type: boolean}
            interval_seconds: {type: number}
            last_round: {type: string, format: date-time, description: Absent until the first round has finished.}
            age_seconds: {type: number, description: The longest time for which a group has not been handled without a failure.}
            states: {type: object, description: The number of groups in each state., additionalProperties: {type: integer}}
            problems: {type: array, description: 'The failure to list the groups, and the patterns that match no group.', items: {type: string}}
    Group:
      type: object
      description: The state, problem and reason are those of the worst partition. They are those of source_failure if no offset is known, or if an ACL is missing on the source.
      required: [group, state, problem, reason, skips, repeats, repeats_at_most, topics, partition_count, exact_count]
      properties:
        group: {type: string}
        state: {$ref: '#/components/schemas/GroupState'}
        problem: {$ref: '#/components/schemas/GroupProblem'}
        reason: {type: string}
        skips: {type: integer, description: 'The total of the partitions, or -1 if one of them is unknown.'}
        repeats: {type: integer, description: 'The total of the partitions, or -1 if one of them is unknown.'}
        repeats_at_most: {type: integer, format: int64, description: 'An upper bound of repeats, or -1 if there is none.'}
        topics: {type: array, items: {type: string}}
        partition_count: {type: integer}
        exact_count: {type: integer, description: The number of partitions whose state is exact.}
        last_sync: {type: string, format: date-time, description: The latest last_sync of the partitions.}
        outputs: {type: array, description: 'The mirrored topics that the group writes. A commit is synced only after they are mirrored up to it.', items: {type: string}}
        translated_back: {type: array, description: 'The source topics that count as the copies of a two-way mirror. A commit in such a copy moves the group in the original topic.', items: {type: string}}
        partitions: {type: array, description: Absent in lists., items: {$ref: '#/components/schemas/GroupPartition'}}
        source_failure:
          type: object
          description: Present if the group cannot be read on the source. Its source offsets are then the last known ones.
          required: [state, problem, reason]
          properties:
            state: {$ref: '#/components/schemas/GroupState'}
            problem: {$ref: '#/components/schemas/GroupProblem'}
            reason: {type: string}
    GroupPartition:
      type: object
      required: [topic, partition, source_offset, target_topic, target_partition, target_offset, state, problem, reason, skips, repeats, repeats_at_most]
      properties:
        topic: {type: string}
        partition: {type: integer}
        source_offset: {$ref: '#/components/schemas/Offset'}
        target_topic: {type: string}
        target_partition: {type: integer, description: -1 if unknown.}
        target_offset: {$ref: '#/components/schemas/Offset'}
        state: {$ref: '#/components/schemas/GroupState'}
        problem: {$ref: '#/components/schemas/GroupProblem'}
        reason: {type: string, description: Empty if the state is exact.}
        skips: {type: integer, description: 'The offsets that the group would skip if it moved to the target now, or -1 if unknown. Lag does not count.'}
        repeats: {type: integer, description: 'The offsets that the group would read again if it moved to the target now, or -1 if unknown.'}
        repeats_at_most: {type: integer, format: int64, description: 'An upper bound of repeats, or -1 if there is none.'}
        last_sync: {type: string, format: date-time, description: When the target offset was last known to correspond to the source offset. Absent if unknown.}
    GroupState:
      type: string
      description: With exact, the group continues with its next record. With earlier, it may read records again.
      enum: [exact, earlier, skipped, failed]
    GroupProblem:
      type: string
      description: Empty if the state is exact or earlier.
      enum:
        ['', active_on_target, target_offset_wins, beyond_source_end, topic_not_mirrored, partition_not_mirroring, came_from_target,
         copy_of_target, shared_partition, other_application,
         source_unavailable, target_unavailable, checkpoints_unavailable, unauthorized, log_changed,
         records_deleted, records_not_mirrored, other_route]
    CutoverRequest:
      type: object
      required: [kind]
      properties:
        kind: {type: string, enum: [promote, failover, failback, rebuild, undo, retire]}
        to: {type: string, nullable: true, description: 'The cluster that the clients use after a promote or a failover. It may be omitted only while the topics are active on the configured source, and then means the configured target. Otherwise the request is refused with destination_required.'}
        topics: {type: array, nullable: true, items: {type: string}, description: 'Regular expressions that match whole source topic names. Each must match a topic. The default is the whole route.'}
        timeout_seconds: {type: number, nullable: true, minimum: 0, maximum: 86400, description: 'The time limit for the steps that change nothing. 0 means 300. If the request repeats a running plan, a new value other than 0 applies from now.'}
        accept: {type: array, nullable: true, items: {$ref: '#/components/schemas/Risk'}, description: 'The risks whose acceptable blockers become warnings. stranded_records and records_lost also accept the gaps that are known when the plan starts. With topic_rebuilt, an undo rebuilds the topics to which applications have written on the target.'}
        reverse: {type: boolean, nullable: true, description: 'Add a failback to a promote, so that the source becomes the standby.'}
        rebuild: {type: boolean, nullable: true, description: 'Make a failback rebuild all its topics, and not only those that need it. The kind rebuild applies to mirrored topics instead, and requires topics.'}
        discard: {type: array, nullable: true, items: {$ref: '#/components/schemas/UniqueRange'}, description: 'The entries of unique_records of a dry run that a rebuild may delete, for example because they were exported. If it is present, accept covers no other record.'}
        dry_run: {type: boolean, nullable: true, description: 'Return the plan and change nothing. The viewer role is sufficient.'}
        resolve_only: {type: boolean, nullable: true, description: 'End a dry run when its destination is known, without reading the clusters. A request with that destination is safe to retry.'}
        omitted: {type: object, nullable: true, additionalProperties: {type: string, nullable: true}, description: 'Set by the server when it chooses the direction of a failover. The topics or patterns of the warning topics_omitted, each with the reason.'}
    Placement:
      type: object
      required: [topics]
      properties:
        topics: {type: array, items: {$ref: '#/components/schemas/PlacedTopic'}}
        deleted: {type: array, items: {type: string}, description: The topics that were deleted on their active cluster. Their copies stay.}
        discovery_error: {type: string, description: Why the requested discovery has failed.}
        healthy: {type: boolean, description: The latest status of the direction is healthy.}
    TopicHistory:
      type: object
      required: [known, direction, generation]
      properties:
        known: {type: boolean, description: 'The route mirrors the topic, or has mirrored it.'}
        direction: {type: string, enum: [forward, reverse], description: 'The direction that mirrors the topic, has mirrored it last, or has promoted it.'}
        generation: {type: integer, description: 'It grows with each cutover of the topic. Of two responses, that with the higher one is right.'}
    PlacedTopic:
      type: object
      required: [topic, target_topic, stage]
      properties:
        topic: {type: string}
        target_topic: {type: string}
        stage: {type: string, enum: [mirrored, promoted, retired, failed_back], description: 'The clients of a mirrored topic use the source, and those of a promoted or retired topic use the target. A topic that is failed back belongs to the opposite direction.'}
        rebuilding: {type: boolean, description: A rebuild of the topic has begun and is not done.}
        running: {$ref: '#/components/schemas/CutoverRef'}
        latest: {$ref: '#/components/schemas/CutoverRef'}
    CutoverRef:
      type: object
      description: The running plan of a topic, or its latest plan that is done.
      required: [id, kind, reverse, direction]
      properties:
        id: {type: string}
        kind: {type: string, enum: [promote, failover, failback, rebuild, undo, retire]}
        reverse: {type: boolean}
        direction: {type: string, enum: [forward, reverse]}
    CutoverList:
      type: object
      required: [items, next]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Cutover'}}
        partial: {type: boolean, description: True if one of the two directions of the route did not respond.}
        next: {$ref: '#/components/schemas/Next'}
    Cutover:
      type: object
      required: [id, kind, state, reason, direction, source, target, whole_route, topics, remaining, steps, blockers, warnings, totals, next, summary]
      properties:
        id: {type: string, description: 'Empty for a dry run.'}
        kind: {type: string, enum: [promote, failover, failback, rebuild, undo, retire]}
        to: {type: string, description: The destination of a promote or a failover.}
        unchanged: {type: boolean, description: 'True if the request changes nothing, because its topics are in the requested state. The other fields may be those of the earlier plan.'}
        patterns: {type: array, items: {type: string}, description: 'The patterns of the request, for the names on source.'}
        accept: {type: array, items: {$ref: '#/components/schemas/Risk'}}
        reverse: {type: boolean}
        rebuild: {type: boolean}
        state: {type: string, enum: [planned, running, done, timed_out, failed, canceled], description: 'With the last three states, the plan has ended early for the remaining topics, and has finished the others.'}
        reason: {type: string, description: 'Why the plan has ended early, and what it has changed.'}
        direction: {type: string, enum: [forward, reverse], description: The direction that runs the plan.}
        source: {type: string, description: 'The source of that direction. A failback mirrors from target to source.'}
        target: {type: string}
        whole_route: {type: boolean, description: 'True if the plan also covers the topics that will match the patterns of the route in the future.'}
        started: {type: string, format: date-time}
        timeout_seconds: {type: number, description: 'As in the request.'}
        joined: {type: boolean, description: 'The request repeats this running plan. The plan keeps its topics and its options, except that it takes a new timeout.'}
        deadline: {type: string, format: date-time, description: 'The end of the time limit for the steps that change nothing.'}
        finished: {type: string, format: date-time}
        clients_paused_seconds: {type: number, description: 'For how long a finished switch has paused the clients of the gateways, or -1 if the leader has changed in that time.'}
        topics: {type: array, items: {type: string}}
        remaining: {type: array, items: {type: string}, description: 'The topics that have not finished all steps.'}
        next: {type: string, description: 'What the operator does next for the finished topics. Empty until a topic has finished.'}
        start_clients: {type: string, description: 'Present while a promote is still running, but the stopped applications may already start on the target. Absent if the plan has a warning that was not accepted.'}
        summary: {$ref: '#/components/schemas/Summary'}
        steps: {type: array, items: {$ref: '#/components/schemas/CutoverStep'}}
        blockers: {type: array, items: {$ref: '#/components/schemas/CutoverFinding'}, description: 'Why the plan cannot start, what it is waiting for, or why it has ended early.'}
        warnings: {type: array, items: {$ref: '#/components/schemas/CutoverFinding'}}
        totals: {$ref: '#/components/schemas/CutoverTotals'}
        partitions: {type: array, items: {$ref: '#/components/schemas/CutoverPartition'}, description: 'A forecast in a dry run, and otherwise the results so far.'}
        groups: {type: array, items: {$ref: '#/components/schemas/CutoverGroup'}}
        staying_groups: {type: array, items: {type: string}, description: The groups that are not synced because they have read the source while it was the standby.}
        changes: {type: array, items: {$ref: '#/components/schemas/Difference'}, description: 'The ACLs and topic configs that a promotion changes on the target.'}
        gateways: {type: array, items: {type: string}, description: 'The IDs of the gateways at the start. Absent unless the plan moves their clients.'}
        clients: {type: array, items: {$ref: '#/components/schemas/GatewayClient'}}
        compared: {type: boolean, description: 'True if all topics that a rebuild deletes were compared with the active cluster before the plan started. Repeat a dry run while it has the warning comparing_records.'}
        unique_records: {type: array, items: {$ref: '#/components/schemas/UniqueRange'}, description: 'The records that a rebuild deletes although the active cluster has no copy. POST /api/v1/gaps/records reads them after a dry run.'}
        decisions: {type: array, items: {$ref: '#/components/schemas/TopicDecision'}, description: 'What a failback or a rebuild does with each topic.'}
        recovery_points: {type: object, additionalProperties: {type: string, format: date-time}, description: 'The recovery point of each source topic for which one is proven.'}
    TopicDecision:
      type: object
      required: [topic, action, reason]
      properties:
        topic: {type: string}
        action: {type: string, enum: [continue, rebuild, copy], description: 'A topic continues at its cutover offsets, is deleted on the standby and copied in full, or is copied for the first time.'}
        codes: {type: array, items: {type: string}, description: 'The reasons against continuing. If the topic continues, the request has accepted their risks.'}
        reason: {type: string}
    UniqueRange:
      type: object
      required: [topic, partition, from, to, records, code]
      properties:
        topic: {type: string}
        topic_id: {type: string}
        partition: {type: integer, format: int32}
        from: {type: integer, format: int64}
        to: {type: integer, format: int64, description: The offset after the range.}
        records: {type: integer, format: int64, description: The number of records without a copy. The range can also have other records.}
        on_target: {type: boolean, nullable: true, description: 'True if the target of the plan has the records. The topic is always named as on the source.'}
        code: {type: string, enum: [stranded_records, only_copy]}
        next_leader_epoch: {type: integer, format: int32, description: 'The first leader epoch that can have replaced the records. Absent if unknown.'}
    GatewayList:
      type: object
      required: [gateways]
      properties:
        gateways: {type: array, items: {$ref: '#/components/schemas/Gateway'}}
    Gateway:
      type: object
      required: [id, instance, route, address, state, cluster, generation, problems, clients]
      properties:
        id: {type: string}
        instance: {type: string, description: Identifies one process. Several processes can claim the same ID.}
        route: {type: string}
        address: {type: string}
        state: {type: string, enum: [forwarding, holding, starting, unresponsive, misconfigured]}
        cluster: {type: string, description: 'The cluster to which the gateway forwards. Empty if it is unknown.'}
        generation: {type: integer, description: The number of switches so far.}
        last_seen: {type: string, format: date-time}
        problems: {type: array, items: {type: string}}
        clients: {type: array, nullable: true, items: {$ref: '#/components/schemas/GatewayClient'}, description: Null if the clients are unknown.}
    GatewayClient:
      type: object
      description: The connections with the same client ID, host, software and login. Only a cutover has outcome and detail.
      required: [client_id, host, connections]
      properties:
        client_id: {type: string}
        host: {type: string}
        software: {type: string}
        connections: {type: integer}
        mechanism: {type: string, description: The SASL mechanism.}
        user: {type: string, description: 'Known only for PLAIN, and for SCRAM without a delegation token.'}
        requests: {type: array, items: {type: string}, description: 'The request versions in use, such as Produce v9. A cutover omits them.'}
        closed: {type: array, items: {type: string}, description: 'The names in the other lists that only closed connections have used. A cutover omits them.'}
        incomplete: {type: boolean, description: True if the lists lack entries because of a size limit.}
        no_acks: {type: boolean}
        produces: {type: array, items: {type: string}}
        consumes: {type: array, items: {type: string}}
        producer_ids: {type: array, items: {type: integer, format: int64}}
        transactional_ids: {type: array, items: {type: string}}
        members: {type: array, items: {$ref: '#/components/schemas/GatewayMember'}}
        commits: {type: array, items: {type: string}}
        outcome: {type: string, enum: [continues, rejoins, may_repeat, reinitializes, unknown, may_lose, needs_restart, blocks]}
        detail: {type: string}
    GatewayMember:
      type: object
      required: [group, id, client_id, protocol]
      properties:
        group: {type: string}
        id: {type: string}
        client_id: {type: string}
        protocol: {type: string}
        released: {type: boolean}
    GatewayReport:
      type: object
      description: An internal message, which package internal/clientswitch describes.
      required: [id, instance]
      properties:
        id: {type: string}
        instance: {type: string}
        number: {type: integer, nullable: true, format: int64}
        address: {type: string, nullable: true}
        leaving: {type: boolean, nullable: true}
        in_progress: {type: boolean, nullable: true}
        applied: {type: object, nullable: true, additionalProperties: true}
        on_target: {type: boolean, nullable: true}
        survey_id: {type: string, nullable: true}
        confirmed: {type: boolean, nullable: true}
        abandoned: {type: boolean, nullable: true}
        members: {type: array, nullable: true, items: {type: object, nullable: true, additionalProperties: true}}
        members_omitted: {type: boolean, nullable: true}
        transactions: {type: array, nullable: true, items: {type: object, nullable: true, additionalProperties: true}}
        highest_epoch: {type: integer, nullable: true}
        state_secret: {type: string, nullable: true}
        state_error: {type: string, nullable: true}
        restore: {type: object, nullable: true, additionalProperties: true}
        survey: {type: object, nullable: true, additionalProperties: true}
    GatewayDirective:
      type: object
      description: An internal message, which package internal/clientswitch describes.
      required: [generation, revision, route, active, standby, on_target]
      properties:
        generation: {type: integer}
        revision: {type: integer, format: int64}
        route: {type: string}
        active: {$ref: '#/components/schemas/GatewayCluster'}
        standby: {$ref: '#/components/schemas/GatewayCluster'}
        on_target: {type: boolean}
        switch: {type: object, additionalProperties: true}
        hold: {type: object, additionalProperties: true}
        survey_id: {type: string}
        seal: {type: string}
    GatewayCluster:
      type: object
      required: [name, id]
      properties:
        name: {type: string}
        id: {type: string}
    CutoverStep:
      type: object
      required: [name, description, state, detail]
      properties:
        name: {type: string}
        description: {type: string}
        state: {type: string, enum: [planned, running, done, failed]}
        detail: {type: string, description: 'What the step is waiting for.'}
        finished: {type: string, format: date-time}
    CutoverFinding:
      type: object
      description: A condition that blocks a cutover or needs attention.
      required: [condition, code, severity, scope, message, effect, acceptable]
      properties:
        condition: {type: string, description: One of the stable conditions that docs/reference/runbook.md lists., example: clients_active}
        code: {type: string, description: 'The reason. It is more detailed than the condition, and can change in any release.', example: source_still_written}
        severity: {type: string, enum: [info, warning, error]}
        scope: {type: string, enum: [route, topic, partition, group, resource]}
        subjects: {type: array, items: {type: string}, description: 'The affected partitions, topics or groups; at most 100.'}
        count: {type: integer, description: The number of all subjects.}
        summary: {type: string}
        message: {type: string, description: 'The first subjects, with their details.'}
        remedy: {type: string, description: Absent if the request has accepted the blocker.}
        effect: {type: string, enum: [warns, delays, waits, refuses, fails], description: 'With delays, only the topics of the finding wait. With waits, all topics at the step wait. With refuses or fails, the cutover does not start, and fails also ends a running one. An accepted blocker warns.'}
        acceptable: {type: boolean, description: True if accept can turn the blocker into a warning.}
        risk: {$ref: '#/components/schemas/Risk'}
        accepted: {type: boolean, description: True if the finding only warns because the request has accepted its risk.}
        commands: {type: array, items: {type: string}, description: 'The command lines that the remedy names. They can be alternatives, and can have placeholders such as FILE.'}
    CutoverTotals:
      type: object
      required: [topics, partitions, groups, exact_groups, skips, repeats, repeats_at_most, missing, missing_at_least, unknown_partitions]
      properties:
        topics: {type: integer}
        partitions: {type: integer}
        groups: {type: integer, description: 'The number of synced groups, or -1 if that is unknown.'}
        exact_groups: {type: integer}
        skips: {type: integer, format: int64, description: 'The offsets that would not be read on either cluster, or -1 if that is unknown.'}
        repeats: {type: integer, format: int64, description: 'The offsets that would be read again, or -1 if that is unknown.'}
        repeats_at_most: {type: integer, format: int64, description: 'An upper bound of repeats, or -1 if there is none.'}
        missing: {type: integer, format: int64, description: 'The sum over the partitions, or -1 if any value is unknown.'}
        missing_at_least: {type: integer, format: int64, description: 'The offsets up to the last known log end offsets of the source.'}
        recovery_point: {type: string, format: date-time, description: 'The target has every record that was written before this time, apart from known gaps. Absent if no such time is proven.'}
        unknown_partitions: {type: integer, description: 'The partitions whose value of missing is unknown.'}
        in_gaps: {type: integer, format: int64, description: 'The sum over the partitions.'}
        not_counted: {type: array, items: {type: string}, description: 'The values of all partitions, and whether topics have no copy.'}
    CutoverPartition:
      type: object
      description: source_offset and target_offset follow the last mirrored record. source_end is the last known log end offset of the source.
      required: [topic, partition, target_topic, target_partition, source_offset, target_offset, source_end, missing]
      properties:
        topic: {type: string}
        partition: {type: integer}
        target_topic: {type: string}
        target_partition: {type: integer}
        source_offset: {$ref: '#/components/schemas/Offset'}
        target_offset: {$ref: '#/components/schemas/Offset'}
        source_end: {$ref: '#/components/schemas/Offset'}
        missing: {type: integer, format: int64, description: 'source_end minus source_offset plus in_gaps, or -1 if the logs could not be compared. It includes transaction markers and aborted records.'}
        in_gaps: {type: integer, format: int64, description: 'The offsets before source_offset that are in known gaps. Of the accepted gaps, only those of the kind deleted count.'}
        not_counted: {type: array, items: {type: string}, description: 'Describes how else the target may differ, such as by the records before the start position.'}
    CutoverGroup:
      type: object
      required: [group, state, reason, skips, repeats, repeats_at_most]
      properties:
        group: {type: string}
        state: {$ref: '#/components/schemas/GroupState'}
        reason: {type: string}
        skips: {type: integer, format: int64, description: 'The offsets that would not be read on either cluster, or -1 if that is unknown.'}
        repeats: {type: integer, format: int64, description: 'The offsets that would be read again, or -1 if that is unknown.'}
        repeats_at_most: {type: integer, format: int64, description: 'An upper bound of repeats, or -1 if there is none.'}
        partitions: {type: array, items: {$ref: '#/components/schemas/CutoverGroupPartition'}}
    CutoverGroupPartition:
      type: object
      required: [topic, partition, source_offset, target_offset, state, skips, repeats, repeats_at_most]
      properties:
        topic: {type: string}
        partition: {type: integer}
        source_offset: {$ref: '#/components/schemas/Offset'}
        target_offset: {$ref: '#/components/schemas/Offset'}
        state: {$ref: '#/components/schemas/GroupState'}
        reason: {type: string}
        skips: {type: integer, format: int64, description: 'The offsets that would not be read on either cluster, or -1 if that is unknown.'}
        repeats: {type: integer, format: int64, description: 'The offsets that would be read again, or -1 if that is unknown.'}
        repeats_at_most: {type: integer, format: int64, description: 'An upper bound of repeats, or -1 if there is none.'}
    Risk:
      type: string
      description: A consequence of a cutover that an operator can accept. The runbook describes each one.
      enum: [source_reachable, records_lost, records_differ, offsets_differ, settings_differ, group_skips_records,
        group_repeats_records, clients_locked_out, access_not_revoked, clients_left_behind, partial_move, not_checked, stranded_records,
        records_deleted, topic_rebuilt, open_transaction]
    AcceptGaps:
      type: object
      required: [gaps]
      properties:
        gaps: {type: array, items: {$ref: '#/components/schemas/Gap'}, description: 'At least one gap, as it was listed.'}
    GapList:
      type: object
      required: [items, next]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Gap'}}
        next: {$ref: '#/components/schemas/Next'}
    Gap:
      type: object
      required: [topic, cluster, cluster_topic, code, kind, partition, from, to, at]
      properties:
        topic: {type: string, description: 'The source topic of the present direction of the route.'}
        cluster: {type: string, description: 'The cluster that has or had the records. The partition and the offsets refer to it.'}
        cluster_topic: {type: string, description: 'The name of the topic on that cluster.'}
        code: {type: string, enum: [stranded_records, target_deleted_records, known_gaps], description: 'The condition that the gap causes until it is accepted.'}
        kind: {type: string, enum: [stranded, truncated, skipped, foreign, deleted, surplus]}
        on_target: {type: boolean, description: 'True if that cluster is now the target. Absent otherwise.'}
        topic_id: {type: string, description: 'Absent if it is unknown.'}
        partition: {type: integer}
        from: {type: integer, format: int64}
        to: {type: integer, format: int64, description: 'The offset after the gap, or -1 while the log end offset of the old source cannot be read.'}
        inexact: {type: boolean, description: 'True if the other cluster may have some records of the range. Absent otherwise.'}
        at: {type: string, format: date-time, description: 'When the gap was found.'}
        accepted: {type: string, format: date-time, description: 'When an operator accepted the gap. Absent before that.'}
        next_leader_epoch: {type: integer, format: int32, description: 'The first leader epoch that can have replaced the records. Absent if unknown.'}
    PromotionList:
      type: object
      required: [items, next]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Promotion'}}
        next: {$ref: '#/components/schemas/Next'}
    Promotion:
      type: object
      required: [topic, target_topic, kind, plan, at, generation, failed_back, stranded, partitions]
      properties:
        topic: {type: string}
        target_topic: {type: string}
        kind: {type: string, enum: ['', promote, failover], description: Empty for a topic that was created on the target.}
        plan: {type: string}
        at: {type: string, format: date-time}
        recovery_point: {type: string, format: date-time, description: 'The recovery point in the report of the cutover. Absent if it is unknown.'}
        generation: {type: integer, format: int64, description: It grows with each cutover of the topic.}
        failed_back: {type: boolean, description: 'True if a failback has handed the topic to the opposite direction.'}
        stranded: {type: integer, format: int64, description: 'The source offsets after the cutover offsets, or -1 if the old source could not be read.'}
        retired: {type: string, format: date-time, description: 'When the move was declared final. Absent otherwise.'}
        partitions: {type: array, items: {$ref: '#/components/schemas/CutoverPartition'}}
        standby_settings:
          type: object
          description: After a failback, the topic configs that the reverse direction neither copies nor compares, by name.
          additionalProperties:
            type: object
            properties:
              own: {type: string, description: The value on the source before the cutover. Absent if it is unknown.}
              standby: {type: array, items: {type: string}, description: The values that are meant only for the target.}
    FailoverReadiness:
      type: object
      required: [summary, failover, ready, failover_possible, failover_blockers, at, source_reachable, totals, promoted_topics, group_sync, problems, groups, differences]
      properties:
        failover: {type: string, enum: ['', ready, ready with limits, not ready, not assessed], description: 'The verdict on the whole route, as in its status. Empty if the route has ended.'}
        ready: {type: boolean, description: True if failover is ready.}
        failover_possible: {type: boolean, description: 'True if a failover would succeed if the source were lost now, whatever it would leave behind.'}
        failover_blockers: {type: array, nullable: true, items: {type: string}, description: 'The codes because of which that failover would be refused, or would wait.'}
        at: {type: string, format: date-time}
        source_reachable: {type: boolean, description: True if the leader or a worker reaches the source.}
        inventory_read_at: {type: string, format: date-time, description: 'When the inventory was last read. Absent if this leader has never read it.'}
        recovery_points: {type: object, additionalProperties: {type: string, format: date-time}, description: 'The recovery point of each source topic for which one is proven.'}
        totals: {$ref: '#/components/schemas/CutoverTotals'}
        promoted_topics: {type: integer}
        group_sync: {type: boolean}
        problems: {type: array, items: {$ref: '#/components/schemas/Condition'}, description: 'The conditions that limit the verdict. Lag alone is not a problem.'}
        groups: {type: array, items: {$ref: '#/components/schemas/CutoverGroup'}, description: 'The groups that would not resume exactly.'}
        differences: {type: array, nullable: true, items: {$ref: '#/components/schemas/Difference'}, description: Null if the clusters could not be compared.}
        summary: {$ref: '#/components/schemas/Summary'}
    Difference:
      type: object
      required: [kind, status, description, reason]
      properties:
        kind: {type: string, enum: [configs, acls, schemas]}
        status: {type: string, description: 'As in the sync plan, or applied if a cutover has made the change.'}
        description: {type: string}
        reason: {type: string}
    GapPage:
      type: object
      description: next is the offset of the next page, or -1 after the last page.
      required: [records, next, deleted]
      properties:
        records: {type: array, items: {$ref: '#/components/schemas/GapRecord'}}
        next: {$ref: '#/components/schemas/Offset'}
        deleted: {type: integer, format: int64, description: The number of offsets that the log no longer covers.}
        compacted: {type: integer, format: int64, description: The number of offsets within the log whose records the log cleaner has removed.}
    GapRecord:
      type: object
      required: [cluster, topic, partition, offset, timestamp, key, value, headers]
      properties:
        cluster: {type: string}
        topic: {type: string, description: 'The name of the topic on that cluster.'}
        partition: {type: integer}
        offset: {$ref: '#/components/schemas/Offset'}
        timestamp: {type: integer, format: int64, description: 'In milliseconds since 1970.'}
        key: {type: string, format: byte, nullable: true}
        value: {type: string, format: byte, nullable: true}
        headers: {type: array, items: {$ref: '#/components/schemas/RecordHeader'}}
    RecordHeader:
      type: object
      required: [key, value]
      properties:
        key: {type: string}
        value: {type: string, format: byte, nullable: true}
    WorkerList:
      type: object
      required: [items, next]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Worker'}}
        next: {$ref: '#/components/schemas/Next'}
    Worker:
      type: object
      required: [id, state, partitions, records_per_second, bytes_per_second, reason]
      properties:
        id: {type: string}
        state: {type: string, enum: [active, standby, draining, silent, gone]}
        address: {type: string, description: The base URL of the worker's API. Absent if it is unknown.}
        version: {type: string, description: Absent unless the worker has responded to the leader's latest poll.}
        partitions: {type: integer}
        records_per_second: {type: number}
        bytes_per_second: {type: number}
        reason: {type: string, description: 'For a silent worker, how long it has not responded. Otherwise empty.'}
    Backup: {type: object, description: The field format is the number of the stored format. A restore converts an older one and refuses a newer one., required: [v], properties: {v: {type: integer}, format: {type: integer}}, additionalProperties: {}}
    Next: {type: string, description: The value of the after parameter for the next page. Empty on the last page.}
