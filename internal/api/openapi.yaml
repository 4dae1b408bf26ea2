openapi: 3.0.3
info:
  title: Causeway
  version: v1
  description: |
    The native API of Causeway's processes. Each path says in `x-roles` which of them have it: `standalone`, `worker`, `controller`.

    Answers are JSON in snake_case. An answer that is an error is a `Failure`. Beside the statuses that a path lists, every path answers 404 where
    nothing is, 405 to a method that it does not have, and 503 with `Retry-After` while too many requests come at once.

    A standby controller forwards every request below `/api/v1` to the leader, and responds 503 `no_leader` while there is no leader or the
    leader is unreachable. It never redirects. Where the server has a token, everything but GET and HEAD needs it.

    With `server.auth.protect_reads`, reads need the token too and return 401 without it, except for `/`, `/ui/`, `/healthz`, `/readyz` and this
    document. A request whose `Host` header is not allowed (`server.allowed_hosts`) returns 403 `host_not_allowed`. A controller that cannot verify
    the leader's address rejects writes with 503 `leader_unverified`.
  license: {name: Apache-2.0}
servers: [{url: /}]
tags:
  - {name: look, description: How the mirror is.}
  - {name: change, description: What it shall do.}
  - {name: process, description: 'Health, metrics and pages.'}

paths:
  /:
    get:
      operationId: getRoot
      summary: Leads browsers to the page. On a controller and a worker only those that ask for text/html; others reach uReplicator's REST.
      tags: [process]
      x-roles: [standalone, worker, controller]
      responses:
        '302': {description: The page., headers: {Location: {schema: {type: string}}}}
  /ui/:
    get:
      operationId: getPage
      summary: A page with the route's state.
      tags: [process]
      x-roles: [standalone, worker, controller]
      responses:
        '200': {description: The page., content: {text/html: {schema: {type: string}}}}
  /healthz:
    get:
      operationId: getHealth
      summary: Says that the process lives.
      tags: [process]
      x-roles: [standalone, worker, controller]
      responses:
        '200':
          description: It lives.
          content: {application/json: {schema: {type: object, required: [status], properties: {status: {type: string, enum: [alive]}}}}}
  /readyz:
    get:
      operationId: getReadiness
      summary: Says whether the process does its work, or why not.
      tags: [process]
      x-roles: [standalone, worker, controller]
      responses:
        '200': {description: It does; single halted partitions are listed., content: {application/json: {schema: {$ref: '#/components/schemas/Readiness'}}}}
        '503': {description: It does not., content: {application/json: {schema: {$ref: '#/components/schemas/Readiness'}}}}
  /metrics:
    get:
      operationId: getMetrics
      summary: Metrics for Prometheus.
      tags: [process]
      x-roles: [standalone, worker, controller]
      responses:
        '200': {description: Prometheus' text format., content: {text/plain: {schema: {type: string}}}}
  /api/v1/openapi.yaml:
    get:
      operationId: getOpenAPI
      summary: This document.
      tags: [process]
      x-roles: [standalone, worker, controller]
      responses:
        '200': {description: This document., content: {application/yaml: {schema: {type: object}}}}

  /api/v1/status:
    get:
      operationId: getStatus
      summary: The process and its route with totals. Every controller shows the route as the leader sees it.
      tags: [look]
      x-roles: [standalone, worker, controller]
      responses:
        '200': {description: The status., content: {application/json: {schema: {$ref: '#/components/schemas/Status'}}}}
        '503': {$ref: '#/components/responses/NoLeader'}
  /api/v1/topics:
    get:
      operationId: listTopics
      summary: Topics with totals. A worker lists those of which it has partitions.
      tags: [look]
      x-roles: [standalone, worker, controller]
      parameters:
        - {name: topic, in: query, description: Only this one., schema: {type: string}}
        - name: trend
          in: query
          description: A metric of which each topic gets the samples of the last 15 minutes.
          allowEmptyValue: true
          schema: {type: string, enum: [records_per_second, bytes_per_second, lag_records, lag_seconds]}
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
        - name: sort
          in: query
          description: Name of a field; with - before it the greatest first.
          allowEmptyValue: true
          schema:
            type: string
            enum:
              [topic, -topic, lag_records, -lag_records, lag_seconds, -lag_seconds, records_per_second, -records_per_second,
               bytes_per_second, -bytes_per_second]
        - {$ref: '#/components/parameters/filter'}
      responses:
        '200': {description: A page of topics., content: {application/json: {schema: {$ref: '#/components/schemas/TopicList'}}}}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/NoLeader'}
    post:
      operationId: addTopic
      summary: Mirrors a topic. Without a number of partitions it gets as many as the source has.
      tags: [change]
      x-roles: [standalone, controller]
      security: [{token: []}]
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/NewTopic'}}}}
      responses:
        '201': {description: It is mirrored from now on., content: {application/json: {schema: {$ref: '#/components/schemas/NewTopic'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/Conflict'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/topics/{topic}:
    parameters: [{$ref: '#/components/parameters/topic'}]
    get:
      operationId: getTopic
      summary: One topic with its partitions.
      tags: [look]
      x-roles: [standalone, worker, controller]
      responses:
        '200': {description: The topic., content: {application/json: {schema: {$ref: '#/components/schemas/Topic'}}}}
        '404': {$ref: '#/components/responses/NotFound'}
        '503': {$ref: '#/components/responses/NoLeader'}
    delete:
      operationId: removeTopic
      summary: Mirrors a topic no longer. Its positions stay.
      tags: [change]
      x-roles: [standalone, controller]
      security: [{token: []}]
      responses:
        '204': {description: It is not mirrored any more.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NotFound'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/topics/{topic}/expand:
    parameters: [{$ref: '#/components/parameters/topic'}]
    post:
      operationId: expandTopic
      summary: Lets a topic have at least so many partitions, but no more than the source has if that is known.
      tags: [change]
      x-roles: [standalone, controller]
      security: [{token: []}]
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, required: [partitions], properties: {partitions: {type: integer, format: int32}}, additionalProperties: false}}}
      responses:
        '202': {description: It will have them.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/topics/{topic}/pause:
    parameters: [{$ref: '#/components/parameters/topic'}]
    post:
      operationId: pauseTopic
      summary: Stops a topic's partitions where they are.
      tags: [change]
      x-roles: [standalone, controller]
      security: [{token: []}]
      responses:
        '202': {description: They will stop.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NotFound'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/topics/{topic}/resume:
    parameters: [{$ref: '#/components/parameters/topic'}]
    post:
      operationId: resumeTopic
      summary: Lets a topic's partitions go on.
      tags: [change]
      x-roles: [standalone, controller]
      security: [{token: []}]
      responses:
        '202': {description: They will go on.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NotFound'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/topics/{topic}/partitions/{partition}/pause:
    parameters: [{$ref: '#/components/parameters/topic'}, {$ref: '#/components/parameters/partition'}]
    post:
      operationId: pausePartition
      summary: Stops a partition where it is.
      tags: [change]
      x-roles: [standalone, controller]
      security: [{token: []}]
      responses:
        '202': {description: It will stop.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/topics/{topic}/partitions/{partition}/resume:
    parameters: [{$ref: '#/components/parameters/topic'}, {$ref: '#/components/parameters/partition'}]
    post:
      operationId: resumePartition
      summary: Lets a partition go on.
      tags: [change]
      x-roles: [standalone, controller]
      security: [{token: []}]
      responses:
        '202': {description: It will go on.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/topics/{topic}/limits:
    parameters: [{$ref: '#/components/parameters/topic'}]
    put:
      operationId: limitTopic
      summary: Bounds what is taken of a topic from the source, in place of the bounds that hold.
      tags: [change]
      x-roles: [standalone, controller]
      security: [{token: []}]
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/Limits'}}}}
      responses:
        '202': {description: They will hold.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/topics/{topic}/partitions/{partition}/limits:
    parameters: [{$ref: '#/components/parameters/topic'}, {$ref: '#/components/parameters/partition'}]
    put:
      operationId: limitPartition
      summary: Bounds what is taken of a partition from the source, in place of the bounds that hold.
      tags: [change]
      x-roles: [standalone, controller]
      security: [{token: []}]
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/Limits'}}}}
      responses:
        '202': {description: They will hold.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/topics/{topic}/partitions/{partition}/retry:
    parameters: [{$ref: '#/components/parameters/topic'}, {$ref: '#/components/parameters/partition'}]
    post:
      operationId: retryPartition
      summary: Has a partition that stands still tried at once.
      tags: [change]
      x-roles: [standalone, controller]
      security: [{token: []}]
      responses:
        '202': {description: It will be tried.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/offsets/translate:
    get:
      operationId: translateOffsets
      summary: Where source offsets stand on the target, of one partition or of all that a consumer group has committed. A controller covers all partitions, and a worker only its own.
      tags: [look]
      x-roles: [standalone, worker, controller]
      parameters:
        - {name: topic, in: query, description: Of the source., allowEmptyValue: true, schema: {type: string}}
        - {name: partition, in: query, allowEmptyValue: true, schema: {type: integer, format: int32, minimum: 0}}
        - {name: offset, in: query, description: Of the source., allowEmptyValue: true, schema: {type: integer, format: int64, minimum: 0}}
        - {name: group, in: query, description: 'A consumer group of the source, in place of the other three.', allowEmptyValue: true, schema: {type: string}}
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
        - name: sort
          in: query
          description: Name of a field; with - before it the greatest first.
          allowEmptyValue: true
          schema:
            type: string
            enum:
              [topic, -topic]
        - {$ref: '#/components/parameters/filter'}
      responses:
        '200': {description: A page of them., content: {application/json: {schema: {$ref: '#/components/schemas/TranslationList'}}}}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/dead-letters/{topic}:
    parameters: [{$ref: '#/components/parameters/topic'}]
    get:
      operationId: listDeadLetters
      summary: The dead letters of a source topic that were not put back. They are read anew for each page.
      tags: [look]
      x-roles: [standalone, controller]
      parameters:
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
        - name: sort
          in: query
          description: Name of a field; with - before it the greatest first.
          allowEmptyValue: true
          schema:
            type: string
            enum:
              [time, -time, offset, -offset, bytes, -bytes]
        - {$ref: '#/components/parameters/filter'}
      responses:
        '200': {description: A page of them., content: {application/json: {schema: {$ref: '#/components/schemas/DeadLetterList'}}}}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/NoLeader'}
  /api/v1/dead-letters/{topic}/retry:
    parameters: [{$ref: '#/components/parameters/topic'}]
    post:
      operationId: retryDeadLetters
      summary: Writes the dead letters of a source topic to where they were refused. It answers when that is done.
      tags: [change]
      x-roles: [standalone, controller]
      security: [{token: []}]
      responses:
        '200': {description: What became of them., content: {application/json: {schema: {$ref: '#/components/schemas/DeadLetters'}}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/Conflict'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/topics/{topic}/partitions/{partition}/reset:
    parameters: [{$ref: '#/components/parameters/topic'}, {$ref: '#/components/parameters/partition'}]
    post:
      operationId: resetPartition
      summary: Sets a partition's position. What lies behind it on the target is copied again, what lies before it is not copied.
      tags: [change]
      x-roles: [standalone, controller]
      security: [{token: []}]
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/Reset'}}}}
      responses:
        '202': {description: It will be set.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/Conflict'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/topics/{topic}/partitions/{partition}/move:
    parameters: [{$ref: '#/components/parameters/topic'}, {$ref: '#/components/parameters/partition'}]
    post:
      operationId: movePartition
      summary: Brings a partition to a worker and keeps it there; an empty name frees it.
      tags: [change]
      x-roles: [standalone, controller]
      security: [{token: []}]
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, required: [worker], properties: {worker: {type: string}}, additionalProperties: false}}}
      responses:
        '202': {description: It will move.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/partitions:
    get:
      operationId: listPartitions
      summary: Partitions, of all topics or of one. A worker lists its own.
      tags: [look]
      x-roles: [standalone, worker, controller]
      parameters:
        - {name: topic, in: query, description: Only of this one., schema: {type: string}}
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
        - name: sort
          in: query
          description: Name of a field; with - before it the greatest first.
          allowEmptyValue: true
          schema:
            type: string
            enum:
              [topic, -topic, state, -state, lag_records, -lag_records, lag_bytes, -lag_bytes, lag_seconds, -lag_seconds, records_per_second,
               -records_per_second, bytes_per_second, -bytes_per_second]
        - {$ref: '#/components/parameters/filter'}
      responses:
        '200': {description: A page of partitions., content: {application/json: {schema: {$ref: '#/components/schemas/PartitionList'}}}}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/NoLeader'}
  /api/v1/excluded-topics:
    get:
      operationId: listExcludedTopics
      summary: Topics of the source that are not mirrored, and why. A worker has none; its controller decides.
      tags: [look]
      x-roles: [standalone, worker, controller]
      parameters:
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
        - name: sort
          in: query
          description: Name of a field; with - before it the greatest first.
          allowEmptyValue: true
          schema:
            type: string
            enum:
              [topic, -topic, reason, -reason]
        - {$ref: '#/components/parameters/filter'}
      responses:
        '200': {description: A page of them., content: {application/json: {schema: {$ref: '#/components/schemas/ExcludedList'}}}}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/NoLeader'}
  /api/v1/events:
    get:
      operationId: listEvents
      summary: Events newer than an id, oldest first (newest first with sort=-id); a stream for who accepts text/event-stream.
      tags: [look]
      x-roles: [standalone, worker, controller]
      parameters:
        - {name: since, in: query, description: The id after which they begin., allowEmptyValue: true, schema: {type: integer, format: int64, minimum: 0, maximum: 9223372036854775807, default: 0}}
        - {name: type, in: query, description: Only of this type; empty for all., allowEmptyValue: true, schema: {$ref: '#/components/schemas/EventType'}}
        - {name: wait, in: query, description: 'How long to wait for the first one, such as 30s; at most 10m.', schema: {type: string, default: 0s}}
        - {name: sort, in: query, description: id or -id., allowEmptyValue: true, schema: {type: string, enum: [id, -id]}}
        - {$ref: '#/components/parameters/limit'}
        - {name: after, in: query, description: The same as since., allowEmptyValue: true, schema: {type: integer, format: int64, minimum: 0, maximum: 9223372036854775807}}
        - {$ref: '#/components/parameters/filter'}
      responses:
        '200':
          description: A page of events, or a stream of them.
          content:
            application/json: {schema: {$ref: '#/components/schemas/EventList'}}
            text/event-stream: {schema: {type: string}}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/NoLeader'}
  /api/v1/history:
    get:
      operationId: getHistory
      summary: A metric of the last hour, of one topic or the whole route, sampled every 10 s and kept in memory.
      tags: [look]
      x-roles: [standalone, worker, controller]
      parameters:
        - {name: metric, in: query, required: true, schema: {type: string, enum: [records_per_second, bytes_per_second, lag_records, lag_seconds]}}
        - {name: topic, in: query, description: Without it the whole route., schema: {type: string}}
        - {name: since, in: query, description: 'From when on: a time (RFC 3339), or a duration back such as 15m.', schema: {type: string}}
      responses:
        '200': {description: The samples., content: {application/json: {schema: {$ref: '#/components/schemas/History'}}}}
        '404': {$ref: '#/components/responses/NotFound'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/NoLeader'}
  /api/v1/wait:
    get:
      operationId: waitForLag
      summary: Waits until what was in the source at the call is on the target.
      description: >-
        The wait does not succeed while a partition is at risk, has an unknown lag, or is in a state other than mirroring.
        A paused partition without lag is caught up. Without topic, the wait also does not succeed while no topic is selected
        or a literally named topic is not mirrored. Records of open transactions count as lag.
      tags: [look]
      x-roles: [standalone, worker, controller]
      parameters:
        - {name: topic, in: query, description: Without it all are waited for., schema: {type: string}}
        - {name: lag, in: query, description: How many records may lack., allowEmptyValue: true, schema: {type: integer, format: int64, minimum: 0, maximum: 9223372036854775807, default: 0}}
        - {name: timeout, in: query, description: At most 10m., schema: {type: string, default: 30s}}
      responses:
        '200': {description: It is., content: {application/json: {schema: {$ref: '#/components/schemas/Waited'}}}}
        '404': {$ref: '#/components/responses/NotFound'}
        '408': {description: Time ran out., content: {application/json: {schema: {$ref: '#/components/schemas/Waited'}}}}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}

  /api/v1/workers:
    get:
      operationId: listWorkers
      summary: The cluster's workers, also those that are gone.
      tags: [look]
      x-roles: [standalone, controller]
      parameters:
        - {$ref: '#/components/parameters/limit'}
        - {$ref: '#/components/parameters/after'}
        - name: sort
          in: query
          description: Name of a field; with - before it the greatest first.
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
      summary: Takes every partition from a worker.
      tags: [change]
      x-roles: [standalone, controller]
      security: [{token: []}]
      responses:
        '202': {description: They will move.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NotFound'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/workers/{id}/enable:
    parameters: [{$ref: '#/components/parameters/worker'}]
    post:
      operationId: enableWorker
      summary: Lets a worker have its share again.
      tags: [change]
      x-roles: [standalone, controller]
      security: [{token: []}]
      responses:
        '202': {description: It will have it.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '404': {$ref: '#/components/responses/NotFound'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/rebalance:
    post:
      operationId: rebalance
      summary: Decides anew who mirrors what.
      tags: [change]
      x-roles: [standalone, controller]
      security: [{token: []}]
      responses:
        '202': {description: It is decided.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /api/v1/backup:
    get:
      operationId: getBackup
      summary: The assignment and its settings.
      tags: [look]
      x-roles: [standalone, controller]
      responses:
        '200': {description: What restore takes., content: {application/json: {schema: {$ref: '#/components/schemas/Backup'}}}}
        '503': {$ref: '#/components/responses/NoLeader'}
  /api/v1/restore:
    post:
      operationId: restoreBackup
      summary: Brings back what a backup has and is missing; takes nothing away.
      tags: [change]
      x-roles: [standalone, controller]
      security: [{token: []}]
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/Backup'}}}}
      responses:
        '202': {description: It is brought back.}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '422': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/Unavailable'}

components:
  securitySchemes:
    token: {type: http, scheme: bearer, description: What the file of server.auth.token_file holds. Where none is set writes need nothing.}

  parameters:
    topic: {name: topic, in: path, required: true, description: A topic of the source., example: orders, schema: {type: string}}
    partition: {name: partition, in: path, required: true, description: Its number., example: 0, schema: {type: integer, format: int32, minimum: 0, maximum: 2147483647}}
    worker: {name: id, in: path, required: true, description: A worker's name., example: mirror-1, schema: {type: string}}
    limit: {name: limit, in: query, description: How many items., allowEmptyValue: true, schema: {type: integer, minimum: 1, maximum: 100000, default: 100}}
    after: {name: after, in: query, description: What next of the page before was., schema: {type: string}}
    filter: {name: filter, in: query, description: 'Keeps what contains the text, in whatever case.', schema: {type: string}}

  responses:
    Unauthorized:
      description: The token is missing or wrong.
      headers: {WWW-Authenticate: {schema: {type: string}}}
      content: {application/json: {schema: {$ref: '#/components/schemas/Failure'}}}
    NotFound: {description: There is no such thing., content: {application/json: {schema: {$ref: '#/components/schemas/Failure'}}}}
    Conflict: {description: 'It is so already, or an earlier reset is still under way.', content: {application/json: {schema: {$ref: '#/components/schemas/Failure'}}}}
    Invalid: {description: 'What is wrong with query or body: key, value and reason.', content: {application/json: {schema: {$ref: '#/components/schemas/Failure'}}}}
    NoLeader: {description: A controller does not know the leader or does not reach it., content: {application/json: {schema: {$ref: '#/components/schemas/Failure'}}}}
    Unavailable:
      description: ZooKeeper or Kafka does not answer, nobody leads, or the server's token can't be read.
      content: {application/json: {schema: {$ref: '#/components/schemas/Failure'}}}

  schemas:
    Failure:
      type: object
      required: [code, message]
      properties:
        code: {type: string, description: For programs., example: not_found}
        message: {type: string, description: For people.}
    TranslationList:
      type: object
      required: [items, next]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Translation'}}
        partial: {type: boolean, description: 'True if a worker responds for a group. The partitions of other workers are missing.'}
        next: {$ref: '#/components/schemas/Next'}
    Translation:
      type: object
      required: [topic, partition, offset, target_topic, target_partition, target_offset, exact, reason]
      properties:
        topic: {type: string, description: Of the source.}
        partition: {type: integer, format: int32}
        offset: {type: integer, format: int64, description: Of the source.}
        target_topic: {type: string}
        target_partition: {type: integer, format: int32}
        target_offset: {$ref: '#/components/schemas/Offset'}
        exact: {type: boolean, description: 'Whether the first record from the offset on stands there, or will next; else it may be an earlier offset, never a later one.'}
        reason: {type: string, description: Why the target offset is not known.}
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
        dead_letter_topic: {type: string, description: 'Of the target, where it stands.'}
        dead_letter_partition: {type: integer, format: int32}
        dead_letter_offset: {type: integer, format: int64}
        topic: {type: string, description: Of the source.}
        partition: {type: integer, format: int32, description: 'Of the source; -1 where the letter does not say it.'}
        offset: {$ref: '#/components/schemas/Offset'}
        target_topic: {type: string, description: That refused it.}
        target_partition: {type: integer, format: int32}
        reason: {type: string}
        time: {type: string, format: date-time, description: When it became a dead letter.}
        timestamp: {type: string, format: date-time, description: The record's own.}
        bytes: {type: integer, description: Of its key and value.}
    DeadLetters:
      type: object
      required: [topic, dead_letter_topic, put_back, refused, foreign]
      properties:
        topic: {type: string, description: Of the source.}
        dead_letter_topic: {type: string, description: Of the target.}
        put_back: {type: integer, description: Records that their target topics have again.}
        refused: {type: integer, description: 'Records that are refused again: they stand at the end of the dead-letter topic.'}
        foreign: {type: integer, description: 'Records that are passed over, since they are no dead letters of the topic.'}
    Readiness:
      type: object
      required: [ready, reason, halted]
      properties:
        ready: {type: boolean}
        reason: {type: string, description: Why not.}
        halted: {type: array, description: Partitions that are halted., items: {type: string}}
        at_risk: {type: array, description: Partitions that are not halted and have a risk. Absent if there are none., items: {type: string}}
    Status:
      type: object
      required: [id, role, version, leader, leader_address, route, workers, uptime_seconds]
      properties:
        id: {type: string, description: 'The responding process. Role, version and uptime are its own too.'}
        role: {type: string, enum: [standalone, worker, controller]}
        version: {type: string}
        leader: {type: string, description: 'Who answers for the route: the leading controller, or the process itself.'}
        leader_address: {type: string, description: Always empty. Older releases referred clients to the leader.}
        route: {$ref: '#/components/schemas/Route'}
        workers: {type: integer, description: That live.}
        uptime_seconds: {type: number}
    Route:
      type: object
      required: [name, state, reason, partitions, lag_records, records_per_second, bytes_per_second, spilled_bytes, held_back_records, warnings]
      properties:
        name: {type: string, example: '@sjc1@dca1@1'}
        state: {$ref: '#/components/schemas/RouteState'}
        reason: {type: string}
        unreachable: {type: string, enum: [source, target], description: The cluster that a worker cannot reach. Absent otherwise.}
        partitions: {type: object, description: How many are in each state., additionalProperties: {type: integer}}
        lag_records: {type: integer, format: int64, description: 'The sum of the known lags. -1 (unknown) if a lag is unknown and the others are 0, or if the lag of a degraded partition is unknown.'}
        records_per_second: {type: number}
        bytes_per_second: {type: number}
        spilled_bytes: {type: integer, format: int64, minimum: 0, description: What waits for the target on disk.}
        held_back_records: {type: integer, format: int64, minimum: 0, description: Records that open transactions on the source hold back. They are not part of the lag.}
        warnings: {type: array, description: Why data may be missing from the target although the route runs., items: {type: string}}
    RouteState: {type: string, enum: [starting, mirroring, standby, suspended, degraded, draining, stopped, halted, unassigned]}
    TopicList:
      type: object
      required: [items, next]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Topic'}}
        next: {$ref: '#/components/schemas/Next'}
    Topic:
      type: object
      required: [topic, target_topic, partition_count, states, lag_records, lag_seconds, records_per_second, bytes_per_second]
      properties:
        topic: {type: string}
        target_topic: {type: string}
        origin:
          type: string
          enum: [discovered, manual, unknown]
          description: Whether a pattern or an operator added the topic; unknown if an older release or uReplicator added it. Workers omit it.
        partition_count: {type: integer}
        states: {type: object, description: How many partitions are in each state., additionalProperties: {type: integer}}
        lag_records: {type: integer, format: int64, description: 'The sum of the known lags. -1 (unknown) if a lag is unknown and the others are 0, or if the lag of a degraded partition is unknown.'}
        lag_seconds: {type: number, description: Of the partition that is furthest behind.}
        records_per_second: {type: number}
        bytes_per_second: {type: number}
        partitions: {type: array, description: Only when one topic is asked for., items: {$ref: '#/components/schemas/Partition'}}
        trend:
          type: array
          description: Only when asked for; oldest first, null where no sample was taken.
          items: {type: number, nullable: true}
    PartitionList:
      type: object
      required: [items, next]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Partition'}}
        next: {$ref: '#/components/schemas/Next'}
    Partition:
      type: object
      description: Offsets that are not known are -1.
      required:
        [topic, partition, target_topic, target_partition, worker, state, reason, source_start, source_end, source_last_stable, position, acked,
         committed, target_end, lag_records, lag_bytes, lag_seconds, records_per_second, bytes_per_second, spilled_bytes, path,
         last_error, risk, held_back_records]
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
        target_topic: {type: string}
        target_partition: {type: integer, format: int32}
        worker: {type: string}
        state: {type: string, enum: [starting, mirroring, paused, suspended, draining, halted, degraded, stopped, unassigned]}
        reason: {type: string}
        source_topic_id: {type: string, description: The ID of the source topic. Absent if it is unknown or the source has no topic IDs.}
        source_start: {$ref: '#/components/schemas/Offset'}
        source_end: {$ref: '#/components/schemas/Offset'}
        source_last_stable: {$ref: '#/components/schemas/Offset'}
        position: {$ref: '#/components/schemas/Offset'}
        acked: {$ref: '#/components/schemas/Offset'}
        committed: {$ref: '#/components/schemas/Offset'}
        target_end: {$ref: '#/components/schemas/Offset'}
        lag_records: {type: integer, format: int64, description: -1 where it is not known.}
        lag_bytes: {type: integer, format: int64, description: 'About what these records take, by the mean of those that were copied; -1 where that is not known.'}
        lag_seconds: {type: number}
        records_per_second: {type: number}
        bytes_per_second: {type: number}
        spilled_bytes: {type: integer, format: int64, minimum: 0, description: What its worker has on disk of it while the target takes nothing.}
        path: {type: string, description: 'raw or rewrite; empty before the first batch.', enum: ['', raw, rewrite]}
        last_error: {type: string}
        held_back_records: {type: integer, format: int64, minimum: 0, description: Records that open transactions on the source hold back. They are not part of the lag.}
        risk: {type: string, description: 'Why the data is not safe on the target although the partition may run; usually empty.'}
    Offset: {type: integer, format: int64, minimum: -1}
    ExcludedList:
      type: object
      required: [items, next]
      properties:
        items:
          type: array
          items: {type: object, required: [topic, reason], properties: {topic: {type: string}, reason: {type: string}}}
        next: {$ref: '#/components/schemas/Next'}
    EventList:
      type: object
      required: [items, next]
      properties:
        items: {type: array, items: {$ref: '#/components/schemas/Event'}}
        next: {$ref: '#/components/schemas/Next'}
    Event:
      type: object
      required: [id, time, type, severity, route, message]
      properties:
        id: {type: integer, format: int64, description: 'Grows for ever, also across restarts.'}
        time: {type: string, format: date-time}
        type: {$ref: '#/components/schemas/EventType'}
        severity: {type: string, enum: [info, warning, error]}
        route: {type: string}
        topic: {type: string}
        partition: {type: integer, format: int32}
        worker: {type: string}
        message: {type: string}
        first_offset: {$ref: '#/components/schemas/Offset'}
        last_offset: {$ref: '#/components/schemas/Offset'}
        reason: {type: string}
    EventType:
      type: string
      enum:
        [topic_discovered, partitions_added, topic_deleted, route_degraded, route_recovered, disk_full, source_truncated, range_skipped,
         topic_recreated, source_diverged, checkpoint_missing, partition_halted, partition_recovered, target_changed, foreign_writer,
         duplicates_possible, delivery_degraded, drain_incomplete, loop_refused, loops_unseen, lease_lost, worker_joined, worker_lost,
         rebalance_started, rebalance_finished, leader_changed, config_synced, config_conflict, acl_synced, spill_started, spill_drained,
         spill_set_aside, spill_corrupt, spill_failed, checkpoint_overridden, certificate_expiring,
         pattern_matches_nothing, transaction_stalled, topic_deselected, config_reloaded, config_reload_failed]
    History:
      type: object
      required: [metric, topic, interval_seconds, items]
      properties:
        metric: {type: string}
        topic: {type: string, description: Empty for the whole route.}
        interval_seconds: {type: number}
        items:
          type: array
          description: Oldest first.
          items: {type: object, required: [time, value], properties: {time: {type: string, format: date-time}, value: {type: number}}}
    Waited:
      type: object
      required: [topic, lag_records]
      properties:
        code: {type: string, description: 'timeout, with 408.'}
        message: {type: string}
        topic: {type: string}
        lag_records: {type: integer, format: int64, description: 'What lacks now; -1 if that is not known.'}
        warnings: {type: array, description: Topics and patterns that are ignored or match nothing. Absent if there are none., items: {type: string}}
    NewTopic:
      type: object
      required: [topic]
      properties:
        topic: {type: string}
        partitions: {type: integer, format: int32, minimum: 1, maximum: 2147483647, nullable: true}
      additionalProperties: false
    Limits:
      type: object
      description: At least one of them; one that is left out is no limit, as is 0.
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
        partitions: {type: integer}
        records_per_second: {type: number}
        bytes_per_second: {type: number}
        reason: {type: string, description: Of a silent one for how long it has not answered; else empty.}
    Backup: {type: object, description: 'Its field v is the version of the form.', required: [v], properties: {v: {type: integer}}, additionalProperties: {}}
    Next: {type: string, description: The value of after for the next page; empty on the last one.}
