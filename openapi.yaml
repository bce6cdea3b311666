openapi: 3.0.3
info:
  title: dkronpy
  version: "1"
  description: |
    The HTTP API of a server in a cluster-wide cron. It has the paths of Dkron's `/v1` and the JSON objects of Dkron 4.1, with
    additional fields.

    * Bodies are read as JSON, whatever their Content-Type. Unknown fields are ignored, and null means "not given". So you can
      read a job and write it back unchanged. `warnings` in the answer name the unknown fields of a job.
    * Times are in RFC 3339 and UTC; null means "never". Durations are strings in Go's format, with `d` for days: `1h30m`, `250ms`.
    * A run's `group` is a 64-bit integer, whose last digits some JSON parsers lose, such as JavaScript's and jq 1.6. `run_id` is the
      same number as text. Requests can name a run by either.
    * `?pretty` indents any JSON response by four spaces. HEAD works wherever GET does.
    * Every response names its node in the header `X-Whom`. Paths with a trailing slash are redirected.
    * While the store is unavailable, responses to reads have the header `X-Stale-Since`: the time when their data was last up to date.
    * The dashboard is at `/ui/`. `/dashboard` redirects there with a 302, and so does `/` for clients that accept `text/html` or have no `Accept` header.
    * Callers whose roles cover only some jobs get lists, counts and searches as if there were no others. `output` and `return_data`
      of an execution are empty unless a role shows the output of its job.
    * Errors are problem documents (RFC 9457) that name the field and the fix.
    * `x-needs` says what each operation needs. Jobs that the caller's roles don't cover are left out of all lists, counts,
      searches and events, and requests that name one get a 404.
    * Requests from pages of other sites are rejected unless `--cors-origin` allows them, and so are requests for a public name that is
      not this node's. A server with TLS answers plain HTTP from other machines with a 426. If the servers have tokens, every route except `/health`, `/readiness` and `/liveness` needs one.
  license:
    name: Apache-2.0
    url: https://www.apache.org/licenses/LICENSE-2.0
servers:
  - url: http://127.0.0.1:8080
security:
  - {}
  - token: []
tags:
  - {name: jobs, description: "Define, run and backfill jobs."}
  - {name: executions, description: "Runs, their executions and output."}
  - {name: schedules, description: "Schedules, calendars and their next fires."}
  - {name: groups, description: "Concurrency groups, which limit how many runs of several jobs are in flight."}
  - {name: links, description: "Signed links, which run one job without a token."}
  - {name: notifications, description: "Channels, the messages that they get, and silences."}
  - {name: access, description: "Roles, the tokens that have them, signing in, and sessions."}
  - {name: cluster, description: "Nodes, settings, health and events."}

paths:
  # Written by .ci/shapes.py: don't edit from here
  /:
    get:
      operationId: root
      x-needs: sign-in
      tags: [cluster]
      summary: A summary of the node. Browsers, which accept `text/html`, are redirected to the dashboard.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Index'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /debug/vars:
    get:
      operationId: debugVariables
      x-needs: view-all
      tags: [cluster]
      summary: The variables that Dkron publishes by Go's expvar, for monitors that read them.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/DebugVariables'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /health:
    get:
      operationId: health
      x-needs: nothing
      tags: [cluster]
      summary: The server's health, and the leader. For people and alerts. Only the details need a token.
      security:
      - {}
      responses:
        '200':
          description: No problem has lasted for 10 s, or for 2 minutes if the run history is unavailable.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Health'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503':
          description: Something needs attention; `issues` says what.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Health'}
  /liveness:
    get:
      operationId: liveness
      x-needs: nothing
      tags: [cluster]
      summary: Whether this server is alive. If it does not respond, restart it. Needs no token.
      security:
      - {}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Liveness'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /metrics:
    get:
      operationId: metrics
      x-needs: view-all
      tags: [cluster]
      summary: The metrics in Prometheus' text format.
      responses:
        '200':
          description: OK.
          content:
            text/plain:
              schema: {type: string}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /readiness:
    get:
      operationId: readiness
      x-needs: nothing
      tags: [cluster]
      summary: Whether this server accepts requests. For load balancers; needs no token.
      security:
      - {}
      responses:
        '200':
          description: The server is ready. While the store is unavailable, it handles reads from its copy and rejects writes.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Readiness'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503':
          description: The server is stopping.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Readiness'}
  /take/{job}/{token}:
    get:
      operationId: askTakeLink
      x-needs: nothing
      tags: [notifications]
      summary: The page behind a message's link, whose button acknowledges the failure. Changes nothing, needs no token.
      security:
      - {}
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - name: token
        in: path
        required: true
        schema: {type: string, minLength: 1}
      responses:
        '200':
          description: OK.
          content:
            text/html:
              schema: {type: string}
        '400': {$ref: '#/components/responses/BadRequest'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404':
          description: The link is incomplete or wrong.
          content:
            text/html:
              schema: {type: string}
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '410':
          description: The failure is over, or the link has expired.
          content:
            text/html:
              schema: {type: string}
        '421': {$ref: '#/components/responses/Misdirected'}
    post:
      operationId: useTakeLink
      x-needs: nothing
      tags: [notifications]
      summary: Acknowledge the failure for 4 hours. Needs no token.
      security:
      - {}
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - name: token
        in: path
        required: true
        schema: {type: string, minLength: 1}
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                name: {type: string, description: Who acknowledges it. The first 60 characters count.}
      responses:
        '200':
          description: A page that confirms it.
          content:
            text/html:
              schema: {type: string}
        '400':
          description: There are too many silences.
          content:
            text/html:
              schema: {type: string}
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404':
          description: The link is incomplete or wrong.
          content:
            text/html:
              schema: {type: string}
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409':
          description: The failure has just ended, or this cluster stands by.
          content:
            text/html:
              schema: {type: string}
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
        '410':
          description: The failure is over, or the link has expired.
          content:
            text/html:
              schema: {type: string}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503':
          description: The store is unavailable.
          content:
            text/html:
              schema: {type: string}
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
        '507':
          description: The store is full.
          content:
            text/html:
              schema: {type: string}
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
  /v1:
    get:
      operationId: index
      x-needs: sign-in
      tags: [cluster]
      summary: A summary of the node, in which all values are strings. Clients of Dkron ask with a trailing slash.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Index'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/:
    get:
      operationId: indexWithSlash
      x-needs: sign-in
      tags: [cluster]
      summary: A summary of the node, in which all values are strings. Clients of Dkron ask with a trailing slash.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Index'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/activity:
    get:
      operationId: activity
      x-needs: view
      tags: [cluster]
      summary: List the events of the audit log, newest first.
      description: '`retention-activity` says how long events are kept. Runs that the schedule or a parent starts are left out. Callers
        whose roles cover only some jobs get the events about these jobs.'
      parameters:
      - name: limit
        in: query
        schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
      - name: job_values
        description: Audit events about jobs get their `changes`, too. This takes longer.
        in: query
        schema: {type: boolean}
      - name: since
        in: query
        schema: {type: string, format: date-time}
      - name: until
        in: query
        schema: {type: string, format: date-time}
      - name: cursor
        description: The `X-Next-Cursor` of the page before.
        in: query
        schema: {type: string, pattern: '^[0-9]{20}-[0-9a-f]{6}$'}
      - name: by
        description: Only by this user or node.
        in: query
        schema: {type: string}
      - name: action
        in: query
        schema: {$ref: '#/components/schemas/Action'}
      - name: kind
        in: query
        schema: {$ref: '#/components/schemas/ObjectKind'}
      - name: name
        description: Only about objects with this name. Runs, links, pings and backfills have their job's name.
        in: query
        schema: {type: string}
      - name: from
        description: Only from this address.
        in: query
        schema: {type: string}
      - name: allowed
        description: Only refusals (`false`), or everything else.
        in: query
        schema: {type: boolean}
      responses:
        '200':
          description: OK.
          headers:
            X-Next-Cursor:
              description: The `cursor` for the next page. The last page has none.
              schema: {type: string}
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Act'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/apply:
    post:
      operationId: apply
      x-needs: view
      tags: [jobs]
      summary: Create or change many jobs, parents before their dependents. If one job is invalid, nothing is written.
      description: Jobs that don't differ are not written. Unknown fields are errors at every level. The fields that `GET /v1/jobs` adds
        to a job are ignored. A dry run also works with a token that only allows reading.
      parameters:
      - name: preview
        description: In a dry run, don't record the jobs that roles refuse, and don't compare jobs with the nodes' tags or with other
          jobs. For forms that check a job while it is typed.
        in: query
        schema: {type: boolean}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [jobs]
              properties:
                jobs:
                  type: array
                  items: {$ref: '#/components/schemas/JobDefinition'}
                  description: 'A job with `renamed_from: OLD` takes the place of the job OLD, with its history.'
                dry_run: {type: boolean, nullable: true, default: false, description: Only return what would change.}
                calendars:
                  type: object
                  maxProperties: 100
                  additionalProperties: {type: object}
                  nullable: true
                  description: With `dry_run`, calendars that you will create before the jobs, by name. As in `PUT /v1/calendars/{calendar}`.
                channels:
                  type: array
                  items: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$'}
                  nullable: true
                  description: With `dry_run`, names of channels that you will create before the jobs.
                groups:
                  type: array
                  items: {type: string, maxLength: 1000}
                  nullable: true
                roles:
                  type: array
                  items: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$'}
                  nullable: true
                  description: With `dry_run`, names of roles that you will create before the jobs.
                secrets:
                  type: array
                  items: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$'}
                  nullable: true
                  description: With `dry_run`, names of secrets that you will create before the jobs. Your roles must cover them.
                variables:
                  type: array
                  items: {type: string, maxLength: 1000}
                  nullable: true
                  description: With `dry_run`, names of variables that you will add to the cluster's `env` before the jobs.
                chains:
                  type: array
                  items: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$'}
                  nullable: true
                  description: Chains of which `jobs` has all steps, but not the chain itself. That then follows from the first step.
                    A chain's other stored steps are deleted.
                strict: {type: boolean, nullable: true, default: false, description: 'Treat warnings, and jobs that would be refused,
                    as errors.'}
                applied_set: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$', nullable: true, description: The name
                    of the set to which the jobs belong from now on.}
                prune: {type: boolean, nullable: true, default: false, description: 'Disable the set''s other jobs, once all jobs are
                    written.'}
                delete: {type: boolean, nullable: true, default: false, description: 'With `prune`, delete them instead, also those that
                    were pruned earlier.'}
                force: {type: boolean, nullable: true, default: false, description: 'With `prune`, go on even if it removes most of the
                    set, or disables the parent of a job that stays.'}
                end_runs: {type: boolean, nullable: true, default: false, description: Kill the open runs of the chains that get a new
                    version. Otherwise they end with the old one.}
              additionalProperties: false
      responses:
        '200':
          description: What happened to each job. The server sends it while it writes the jobs.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Applied'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/approvals:
    get:
      operationId: approvals
      x-needs: view
      tags: [jobs]
      summary: The runs that wait for approval, the oldest first.
      parameters:
      - name: job
        description: Only of this job, or of this chain and its steps.
        in: query
        schema: {type: string}
      responses:
        '200':
          description: OK.
          headers:
            X-Total-Count:
              description: The total number, regardless of `_start` and `_end`.
              required: true
              schema: {type: string}
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Approval'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/backfills:
    get:
      operationId: backfills
      x-needs: view
      tags: [jobs]
      summary: The newest backfill of each job that has had one, the latest first.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Backfill'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/busy:
    get:
      operationId: busy
      x-needs: view
      tags: [executions]
      summary: The running executions in the whole cluster, oldest first.
      responses:
        '200':
          description: OK.
          headers:
            X-Total-Count:
              description: The total number, regardless of `_start` and `_end`.
              required: true
              schema: {type: string}
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Execution'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/calendar/preview:
    post:
      operationId: previewCalendar
      x-needs: sign-in
      tags: [schedules]
      summary: Preview the times that an unsaved calendar would exclude in the coming year.
      parameters:
      - name: count
        in: query
        schema: {type: integer, minimum: 1, maximum: 1000, default: 5}
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/CalendarDefinition'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ExcludedTimes'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/calendars:
    get:
      operationId: calendars
      x-needs: sign-in
      tags: [schedules]
      summary: The calendars, by name.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Calendar'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/calendars/{calendar}:
    delete:
      operationId: deleteCalendar
      x-needs: edit-all
      tags: [schedules]
      summary: Delete a calendar that no job names. Returns the calendar as it was.
      parameters:
      - name: calendar
        in: path
        required: true
        schema: {type: string, pattern: '^[a-z0-9_-]{1,64}$'}
      - {$ref: '#/components/parameters/IfMatch'}
      - {$ref: '#/components/parameters/IfNoneMatch'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Calendar'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
    get:
      operationId: calendar
      x-needs: sign-in
      tags: [schedules]
      summary: A calendar.
      parameters:
      - name: calendar
        in: path
        required: true
        schema: {type: string, pattern: '^[a-z0-9_-]{1,64}$'}
      responses:
        '200':
          description: OK.
          headers:
            ETag:
              description: For `If-Match`. It is missing if nothing is stored under this name.
              schema: {type: string}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Calendar'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
    put:
      operationId: putCalendar
      x-needs: edit-all
      tags: [schedules]
      summary: Create or replace a calendar. The change applies to later fires.
      parameters:
      - name: calendar
        in: path
        required: true
        schema: {type: string, pattern: '^[a-z0-9_-]{1,64}$'}
      - {$ref: '#/components/parameters/IfMatch'}
      - {$ref: '#/components/parameters/IfNoneMatch'}
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/CalendarDefinition'}
      responses:
        '200':
          description: The calendar, as changed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ChangedCalendar'}
        '201':
          description: The new calendar.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ChangedCalendar'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/calendars/{calendar}/times:
    get:
      operationId: calendarTimes
      x-needs: sign-in
      tags: [schedules]
      summary: The times of the coming year that a calendar excludes. Adjacent times are joined.
      parameters:
      - name: calendar
        in: path
        required: true
        schema: {type: string, pattern: '^[a-z0-9_-]{1,64}$'}
      - name: count
        in: query
        schema: {type: integer, minimum: 1, maximum: 1000, default: 5}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ExcludedTimes'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/chain-runs:
    get:
      operationId: chainRuns
      x-needs: view
      tags: [executions]
      summary: The latest runs of these chains, each with its outcome. The name of the first step also stands for a chain. Other jobs
        are left out, and so are steps that the caller may not see.
      parameters:
      - name: job
        in: query
        schema:
          type: array
          items: {type: string}
          maxItems: 200
      - name: limit
        description: Runs of each chain.
        in: query
        schema: {type: integer, minimum: 1, maximum: 20, default: 10}
      - name: until
        description: Only runs that began at this time or before.
        in: query
        schema: {type: string, format: date-time}
      responses:
        '200':
          description: By the names in the request.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: {$ref: '#/components/schemas/ChainHistory'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/channels:
    get:
      operationId: channels
      x-needs: sign-in
      tags: [notifications]
      summary: The channels, by name, without their secrets.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Channel'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/channels/{channel}:
    delete:
      operationId: deleteChannel
      x-needs: edit-all
      tags: [notifications]
      summary: Delete a channel that no job and no other channel names. Returns the channel as it was.
      parameters:
      - name: channel
        in: path
        required: true
        schema: {type: string, pattern: '^[a-z0-9_-]{1,64}$'}
      - {$ref: '#/components/parameters/IfMatch'}
      - {$ref: '#/components/parameters/IfNoneMatch'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Channel'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
    get:
      operationId: channel
      x-needs: sign-in
      tags: [notifications]
      summary: A channel, without its secrets.
      parameters:
      - name: channel
        in: path
        required: true
        schema: {type: string, pattern: '^[a-z0-9_-]{1,64}$'}
      responses:
        '200':
          description: OK.
          headers:
            ETag:
              description: For `If-Match`. It is missing if nothing is stored under this name.
              schema: {type: string}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Channel'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
    put:
      operationId: putChannel
      x-needs: edit-all
      tags: [notifications]
      summary: Create or replace a channel.
      description: 'Exactly one field must say where messages go: the one that becomes the channel''s `type`. `mail` can be an address
        or a list of them, and `webhook` a URL.


        Secrets are encrypted in the store and can''t be read back. Omitted secrets stay as they are; empty ones are removed. When the
        password or the headers would be sent to another server than before, they must be given again.'
      parameters:
      - name: channel
        in: path
        required: true
        schema: {type: string, pattern: '^[a-z0-9_-]{1,64}$'}
      - name: dry_run
        description: Only check the channel, and say what would change.
        in: query
        schema: {type: boolean, default: false}
      - {$ref: '#/components/parameters/IfMatch'}
      - {$ref: '#/components/parameters/IfNoneMatch'}
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ChannelFields'}
      responses:
        '200':
          description: The channel, as changed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ChangedChannel'}
        '201':
          description: The new channel.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ChangedChannel'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/channels/{channel}/test:
    post:
      operationId: testChannel
      x-needs: edit-all
      tags: [notifications]
      summary: Send a test message at once, even in quiet times.
      parameters:
      - name: channel
        in: path
        required: true
        schema: {type: string, pattern: '^[a-z0-9_-]{1,64}$'}
      responses:
        '200':
          description: The message was sent. The response is the channel.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Channel'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '502':
          description: The message could not be sent. `detail` says why.
          content:
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
  /v1/comparisons:
    get:
      operationId: comparisons
      x-needs: view
      tags: [jobs]
      summary: How the shadows and the other jobs with a counterpart compare with their old schedulers, the worst first.
      parameters:
      - name: agreed_for
        description: For how long the sides must agree for a job to be green.
        in: query
        schema: {type: string, default: 7d}
      - name: job
        description: Only the comparisons of these jobs.
        in: query
        schema:
          type: array
          items: {type: string}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Comparison'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
    post:
      operationId: addObservations
      x-needs: edit
      tags: [jobs]
      summary: Add what old schedulers did, from a copy of their records. Time that has been compared already is left out.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [observations]
              properties:
                observations:
                  type: array
                  items:
                    type: object
                    required: [job, since, until]
                    properties:
                      job: {type: string}
                      since: {type: integer, format: int64, minimum: 0}
                      until: {type: integer, format: int64, minimum: 0}
                      runs:
                        type: array
                        items:
                          type: object
                          required: [started]
                          properties:
                            started: {type: integer, format: int64, minimum: 0}
                            node: {type: string, maxLength: 255}
                            fire: {type: integer, nullable: true, format: int64, minimum: 0}
                            finished: {type: integer, nullable: true, format: int64, minimum: 0}
                            success: {type: boolean, nullable: true}
                            exit_code: {type: integer, nullable: true}
                            output: {type: string, nullable: true}
                            running: {type: boolean}
                          additionalProperties: false
                      node: {type: string, maxLength: 255, description: 'The machine, if each has a scheduler of its own.'}
                      timezone: {type: string, description: The time zone in which the old scheduler reads the schedule.}
                      absent: {type: boolean, description: Whether this scheduler doesn't have the job.}
                      stopped: {type: boolean}
                    additionalProperties: false
                  description: All runs of a job that its old scheduler started after `since` and up to `until`. Times are ns since the
                    epoch.
              additionalProperties: false
      responses:
        '204': {description: They have been compared.}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/comparisons/refresh:
    post:
      operationId: refreshComparisons
      x-needs: view
      tags: [jobs]
      summary: Have the leader ask the old schedulers now, instead of within 30 seconds.
      description: Returns when their results are in the comparisons, or after 15 seconds. Concurrent requests share one poll.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Refresh'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/crontab/preview:
    post:
      operationId: previewCrontab
      x-needs: edit
      tags: [jobs]
      summary: The jobs that the lines of a crontab would become, without creating them.
      description: 'Create each `job` with `POST /v1/jobs` and `If-None-Match: *`. The server only reads the text, none of its own files
        or users.'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [text]
              properties:
                text: {type: string, maxLength: 100000, example: 30 2 * * * /opt/backup.sh, description: 'Up to 1,000 lines of up to 4,000
                    characters.'}
                system: {type: boolean, nullable: true, description: 'Whether the lines name users, as in /etc/crontab. By default the
                    text decides; if it is unclear, the status is 400.'}
                cron:
                  type: string
                  enum: [vixie, busybox, null]
                  nullable: true
                  description: The kind of cron that reads it, if its lines name no users. By default the text decides; if it doesn't,
                    it is `vixie`, and the response may have a `cron_question`.
                user: {type: string, maxLength: 1000, nullable: true, description: 'Who runs the commands if the lines name no users.
                    By default, the agent''s user.'}
                timezone: {type: string, maxLength: 1000, nullable: true, description: 'The time zone of lines without `CRON_TZ`. By default,
                    the cluster''s.'}
                tags:
                  type: object
                  additionalProperties: {type: string, maxLength: 1000}
                  maxProperties: 100
                  nullable: true
                  description: Without tags, each job runs on any one node.
                owner: {type: string, maxLength: 1000, nullable: true}
                prefix: {type: string, maxLength: 1000, nullable: true, description: Goes before the names that the server suggests.}
                keep_mail: {type: boolean, nullable: true, default: false, description: 'Whether the jobs mail whatever they print, as
                    cron does.'}
                names:
                  type: object
                  additionalProperties: {type: string, maxLength: 1000}
                  maxProperties: 1000
                  nullable: true
                  description: Names to use instead, by the number of the line.
              additionalProperties: false
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/CrontabPreview'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/deleted-jobs:
    get:
      operationId: listDeletedJobs
      x-needs: view
      tags: [jobs]
      summary: List the jobs that were deleted in the last 7 days and can be brought back, the last deleted first.
      parameters:
      - name: name
        description: Only jobs with this name.
        in: query
        schema: {type: string}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/DeletedJob'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/deleted-jobs/{name}:
    delete:
      operationId: purgeJob
      x-needs: edit
      tags: [jobs]
      summary: Delete all deleted jobs of this name for good, with their versions and runs. The audit log keeps its events. Returns these
        jobs.
      parameters:
      - name: name
        in: path
        required: true
        schema: {type: string, minLength: 1}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/DeletedJob'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/deleted-jobs/{name}/undelete:
    post:
      operationId: undeleteJob
      x-needs: edit
      tags: [jobs]
      summary: Bring back the last deleted job of this name, with its counters, versions, runs and steps.
      description: Its links, ping URL, silences and delayed runs don't come back. If a run from before the deletion is still in flight,
        the versions and runs follow when it has ended.
      parameters:
      - name: name
        in: path
        required: true
        schema: {type: string, minLength: 1}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Job'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/drill:
    get:
      operationId: drillResult
      x-needs: admin
      tags: [cluster]
      summary: What the drill has shown. The status is 404 without a drill, and 409 if it was called off.
      responses:
        '200':
          description: The drill is over.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/DrillResult'}
        '204': {description: It is not over yet. Ask again.}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
    post:
      operationId: drill
      x-needs: admin
      tags: [cluster]
      summary: Kill or freeze the leader's agent in about three seconds. It comes back by itself.
      description: Creates a job that fires every second. Deleting it ends the drill; otherwise the servers delete it within three minutes.
        The status is 409 if the cluster has no other server, is unhealthy or paused, or if a drill is under way.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [fault]
              properties:
                fault: {$ref: '#/components/schemas/DrillFault'}
                duration: {type: string, nullable: true, description: 'How long a freeze lasts, from 1s to 30s. Default: 10s.'}
                node: {type: string, nullable: true, description: The server that must be the leader.}
                dry_run: {type: boolean, nullable: true, description: Only say what would happen.}
              additionalProperties: false
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Drill'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/events:
    get:
      operationId: events
      x-needs: view
      tags: [cluster]
      summary: Server-sent events, as they happen and without replay.
      description: '`ready` comes first, then `job` {change, name, job}, `execution` (without output), `trigger` {change, job_name, group,
        run_id}, `backfill` {change, job_name}, `drain` {node, drained}, `group`, `calendar` and `channel` {change, name}, `notification`
        and `silence` {change, id}, `leader` {leader, epoch} and `pause` {paused, reason}; and, if asked for, `overview`, as of `/v1/overview`,
        at most once a second, and `activity`, as in `/v1/activity`. `change` is `created`, `changed` or `deleted`; a trigger that is
        deleted has begun, or was cancelled. A reader that does not keep up is dropped. The stream also ends when its reader''s roles
        change. If a job changes so that they no longer cover it, the reader learns that it was deleted.'
      parameters:
      - name: only
        description: 'The events to send, separated by commas. Default: all except `overview` and `activity`.'
        in: query
        style: form
        explode: false
        schema:
          type: array
          items:
            type: string
            enum: [job, execution, trigger, backfill, drain, group, calendar, channel, notification, silence, leader, pause, overview,
              activity]
      - name: job
        description: Only send events about these jobs. Events that do not concern a job are always sent.
        in: query
        schema:
          type: array
          items: {type: string}
          maxItems: 200
      responses:
        '200':
          description: OK.
          content:
            text/event-stream:
              schema: {$ref: '#/components/schemas/Event'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/executions:
    get:
      operationId: listExecutions
      x-needs: view
      tags: [executions]
      summary: The executions of all jobs, or of the one that `job` names, newest first.
      parameters:
      - name: job
        in: query
        schema: {type: string}
      - name: _sort
        description: Sorts the executions within each page.
        in: query
        schema:
          type: string
          enum: [id, started_at, finished_at, group, attempt, job_name, node_name, success, state]
      - {$ref: '#/components/parameters/OrderDescending'}
      - name: limit
        in: query
        schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
      - name: cursor
        description: The `X-Next-Cursor` of the page before.
        in: query
        schema: {type: string}
      - {$ref: '#/components/parameters/OutputSizeLimit'}
      - {$ref: '#/components/parameters/LastLine'}
      - {$ref: '#/components/parameters/ExitCode'}
      - {$ref: '#/components/parameters/TriggerType'}
      - {$ref: '#/components/parameters/OutputText'}
      - {$ref: '#/components/parameters/IgnoreCase'}
      - {$ref: '#/components/parameters/Late'}
      - name: missed
        description: Only the fires that should have run, whether missed or skipped for lack of a node (`true`), or all others.
        in: query
        schema: {type: boolean}
      - {$ref: '#/components/parameters/JobTags'}
      - name: status
        description: One state or several, separated by commas.
        in: query
        style: form
        explode: false
        schema:
          type: array
          items: {$ref: '#/components/schemas/State'}
      - {$ref: '#/components/parameters/RunId'}
      - name: group
        description: As `run_id`.
        in: query
        schema: {type: integer, format: int64, minimum: 1, maximum: 9223372036854775807}
      - name: node
        in: query
        schema: {type: string}
      - name: since
        description: Earliest group, as a time.
        in: query
        schema: {type: string, format: date-time}
      - name: until
        description: Latest group, as a time.
        in: query
        schema: {type: string, format: date-time}
      responses:
        '200':
          description: OK.
          headers:
            X-Total-Count:
              description: The total number on all pages. Only in lists of a single job.
              schema: {type: string}
            X-Next-Cursor:
              description: The `cursor` for the next page. The last page has none.
              schema: {type: string}
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Execution'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/executions/{execution}:
    get:
      operationId: findExecution
      x-needs: view
      tags: [executions]
      summary: The execution with this id, whatever its job.
      parameters:
      - {$ref: '#/components/parameters/Execution'}
      - {$ref: '#/components/parameters/OutputSizeLimit'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Execution'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409':
          description: Several jobs have an execution with this id. The error names them.
          content:
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/executors:
    get:
      operationId: executors
      x-needs: sign-in
      tags: [jobs]
      summary: The executors that jobs can have, with their options and the nodes that can run them. Sorted by name.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Executor'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/executors/{executor}:
    get:
      operationId: executor
      x-needs: sign-in
      tags: [jobs]
      summary: An executor.
      parameters:
      - name: executor
        description: The executor's name, such as `shell`.
        in: path
        required: true
        schema: {type: string, minLength: 1}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Executor'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/folders:
    get:
      operationId: listFolders
      x-needs: view
      tags: [jobs]
      summary: The folders into which jobs can be sorted, with the number of jobs in each. The filters of `/v1/jobs` apply.
      parameters:
      - {$ref: '#/components/parameters/q'}
      - {$ref: '#/components/parameters/search'}
      - {$ref: '#/components/parameters/status'}
      - {$ref: '#/components/parameters/disabled'}
      - {$ref: '#/components/parameters/shadow'}
      - {$ref: '#/components/parameters/counterpart'}
      - {$ref: '#/components/parameters/outage'}
      - {$ref: '#/components/parameters/flapping'}
      - {$ref: '#/components/parameters/running'}
      - {$ref: '#/components/parameters/waiting'}
      - {$ref: '#/components/parameters/owner'}
      - name: chain
        description: The chain of which the job is a step.
        in: query
        schema: {type: string}
      - name: fold_chains
        description: Lists a chain once, if it or any of its steps matches. `status` and `disabled` are those of the whole chain.
        in: query
        allowEmptyValue: true
        schema: {$ref: '#/components/schemas/Switch'}
      - {$ref: '#/components/parameters/group'}
      - {$ref: '#/components/parameters/calendar'}
      - name: channel
        description: A channel that the job names.
        in: query
        schema: {type: string}
      - {$ref: '#/components/parameters/tags'}
      - {$ref: '#/components/parameters/metadata'}
      - name: by
        description: 'How jobs are sorted into folders: `name` (up to the first `-` or `_`, if several jobs share that), `owner`, `tag`,
          `group`, `calendar`, `metadata` (by key) or `metadata[KEY]`.'
        in: query
        schema:
          type: array
          items: {type: string}
          minItems: 1
          default: [name]
      responses:
        '200':
          description: For each `by`, the folders sorted by name. The last one is "", for jobs that are in none.
          content:
            application/json:
              schema:
                type: object
                additionalProperties:
                  type: array
                  items: {$ref: '#/components/schemas/Folder'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/graph:
    get:
      operationId: getGraph
      x-needs: view
      tags: [jobs]
      summary: All jobs that have parents or dependents, by name, and which parents have already met their condition.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Graph'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/groups:
    get:
      operationId: groups
      x-needs: sign-in
      tags: [groups]
      summary: All concurrency groups that are defined or that jobs name. Sorted by name.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/ConcurrencyGroup'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/groups/{group}:
    delete:
      operationId: undefineGroup
      x-needs: edit-all
      tags: [groups]
      summary: Delete a concurrency group that no job names. Returns the group as it was.
      parameters:
      - name: group
        in: path
        required: true
        schema: {type: string, pattern: '^[- A-Za-z0-9_+.:@]{1,64}$'}
      - {$ref: '#/components/parameters/Take'}
      - {$ref: '#/components/parameters/IfMatch'}
      - {$ref: '#/components/parameters/IfNoneMatch'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ConcurrencyGroup'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
    get:
      operationId: group
      x-needs: sign-in
      tags: [groups]
      summary: A concurrency group, the runs that hold its slots, and the runs that wait.
      parameters:
      - name: group
        in: path
        required: true
        schema: {type: string, pattern: '^[- A-Za-z0-9_+.:@]{1,64}$'}
      responses:
        '200':
          description: OK.
          headers:
            ETag:
              description: For `If-Match`. It is missing if nothing is stored under this name.
              schema: {type: string}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ConcurrencyGroup'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
    put:
      operationId: defineGroup
      x-needs: edit-all
      tags: [groups]
      summary: Create or change a concurrency group. A higher limit takes effect at once. With a lower limit, runs keep the slots that
        they hold.
      parameters:
      - name: group
        in: path
        required: true
        schema: {type: string, pattern: '^[- A-Za-z0-9_+.:@]{1,64}$'}
      - {$ref: '#/components/parameters/Take'}
      - {$ref: '#/components/parameters/IfMatch'}
      - {$ref: '#/components/parameters/IfNoneMatch'}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                name: {type: string, nullable: true, description: 'If given, the name in the path.'}
                max: {type: integer, minimum: 1, maximum: 100000, default: 1}
                per_node: {type: boolean, default: false, description: 'Count on each node, instead of in the whole cluster. Runs in flight
                    keep the old way of counting.'}
                description: {type: string, nullable: true, maxLength: 1000}
      responses:
        '200':
          description: The group, as changed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ConcurrencyGroup'}
        '201':
          description: The new group.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ConcurrencyGroup'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/isleader:
    get:
      operationId: isLeader
      x-needs: sign-in
      tags: [cluster]
      summary: Whether this node is the leader.
      responses:
        '200':
          description: This node is the leader.
          content:
            application/json:
              schema:
                type: string
                enum: [I am a leader]
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404':
          description: This node is a follower.
          content:
            application/json:
              schema:
                type: string
                enum: [I am a follower]
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/jobs:
    get:
      operationId: listJobs
      x-needs: view
      tags: [jobs]
      summary: All jobs, or those that match all filters. `tags[KEY]=VALUE` and `metadata[KEY]=VALUE` are filters, too.
      parameters:
      - {$ref: '#/components/parameters/q'}
      - {$ref: '#/components/parameters/search'}
      - {$ref: '#/components/parameters/status'}
      - {$ref: '#/components/parameters/disabled'}
      - {$ref: '#/components/parameters/shadow'}
      - {$ref: '#/components/parameters/counterpart'}
      - {$ref: '#/components/parameters/outage'}
      - {$ref: '#/components/parameters/flapping'}
      - {$ref: '#/components/parameters/running'}
      - {$ref: '#/components/parameters/waiting'}
      - {$ref: '#/components/parameters/owner'}
      - name: chain
        description: The chain of which the job is a step.
        in: query
        schema: {type: string}
      - name: fold_chains
        description: Lists a chain once, if it or any of its steps matches. `status` and `disabled` are those of the whole chain.
        in: query
        allowEmptyValue: true
        schema: {$ref: '#/components/schemas/Switch'}
      - {$ref: '#/components/parameters/group'}
      - {$ref: '#/components/parameters/calendar'}
      - name: channel
        description: A channel that the job names.
        in: query
        schema: {type: string}
      - {$ref: '#/components/parameters/tags'}
      - {$ref: '#/components/parameters/metadata'}
      - name: by
        description: 'How jobs are sorted into folders: `name` (up to the first `-` or `_`, if several jobs share that), `owner`, `tag`,
          `group`, `calendar`, `metadata` (by key) or `metadata[KEY]`.'
        in: query
        schema: {type: string}
      - name: folder
        description: 'With `by`: only jobs in this folder. If empty, jobs that are in none.'
        in: query
        schema: {type: string}
      - name: scripts
        description: '`false` leaves out `executor_config.script`, which can be long.'
        in: query
        schema: {type: boolean, default: true}
      - name: _sort
        in: query
        schema:
          type: string
          enum: [id, name, displayname, schedule, timezone, owner, executor, disabled, status, success_count, error_count, last_success,
            last_error, next]
          default: name
      - {$ref: '#/components/parameters/OrderAscending'}
      - name: _start
        description: First job of the slice, counted from 0.
        in: query
        schema: {type: integer, minimum: 0, maximum: 9007199254740992}
      - name: _end
        description: The slice ends before this job.
        in: query
        schema: {type: integer, minimum: 0, maximum: 9007199254740992}
      responses:
        '200':
          description: OK.
          headers:
            X-Total-Count:
              description: The total number, regardless of `_start` and `_end`.
              required: true
              schema: {type: string}
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Job'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
    patch:
      operationId: patchNamedJob
      x-needs: edit
      tags: [jobs]
      summary: Merge the body into the job that it names (RFC 7396), or create the job.
      parameters:
      - {$ref: '#/components/parameters/Take'}
      - {$ref: '#/components/parameters/IdempotencyKey'}
      - {$ref: '#/components/parameters/IfMatch'}
      - {$ref: '#/components/parameters/IfNoneMatch'}
      requestBody:
        description: 'The schema describes the stored form of values. Other forms are accepted, too: numbers and booleans for strings,
          strings for numbers, `5min` for `5m`, local times, and `executor_config.env` as an object or a list.'
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/JobDefinition'}
      responses:
        '200':
          description: The stored job, with any warnings; with `runoncreate` also the group of its run.
          headers:
            ETag:
              description: The revision of the job's definition.
              required: true
              schema: {type: string}
            Location:
              required: true
              schema: {type: string}
          content:
            application/json:
              schema:
                allOf:
                - {$ref: '#/components/schemas/Job'}
                - type: object
                  properties:
                    run: {$ref: '#/components/schemas/Run'}
                    warnings: {$ref: '#/components/schemas/Warnings'}
        '201':
          description: The job is new. The stored job, with any warnings; with `runoncreate` also the group of its run.
          headers:
            ETag:
              description: The revision of the job's definition.
              required: true
              schema: {type: string}
            Location:
              required: true
              schema: {type: string}
          content:
            application/json:
              schema:
                allOf:
                - {$ref: '#/components/schemas/Job'}
                - type: object
                  properties:
                    run: {$ref: '#/components/schemas/Run'}
                    warnings: {$ref: '#/components/schemas/Warnings'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '410': {$ref: '#/components/responses/NoLongerThere'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '422': {$ref: '#/components/responses/KeyReused'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
    post:
      operationId: createJob
      x-needs: edit
      tags: [jobs]
      summary: 'Create or replace a job. A replaced job keeps its counters and dependents. A job in the short form, with `command`, `script`
        or `url` at the top level, means what it does in a file. Any other job means what it does in Dkron: `every_node` is true by default,
        and a job without an executor is stored with a warning.'
      description: 'Invalid values that Dkron accepts, such as null for an option, are ignored or corrected, and listed in `warnings`.
        With `If-Match` or `If-None-Match`, they are errors. The same applies to PUT and PATCH.


        Only this route reads a command without `shell` as Dkron does: `$` and `*` are plain text, and a redirection of the output is
        dropped. Every route refuses other operators, such as `&&`.'
      parameters:
      - {$ref: '#/components/parameters/Take'}
      - {$ref: '#/components/parameters/RunOnCreate'}
      - {$ref: '#/components/parameters/IdempotencyKey'}
      - {$ref: '#/components/parameters/IfMatch'}
      - {$ref: '#/components/parameters/IfNoneMatch'}
      requestBody:
        description: 'The schema describes the stored form of values. Other forms are accepted, too: numbers and booleans for strings,
          strings for numbers, `5min` for `5m`, local times, and `executor_config.env` as an object or a list.'
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/JobDefinition'}
      responses:
        '201':
          description: The stored job, with any warnings; with `runoncreate` also the group of its run.
          headers:
            ETag:
              description: The revision of the job's definition.
              required: true
              schema: {type: string}
            Location:
              required: true
              schema: {type: string}
          content:
            application/json:
              schema:
                allOf:
                - {$ref: '#/components/schemas/Job'}
                - type: object
                  properties:
                    run: {$ref: '#/components/schemas/Run'}
                    warnings: {$ref: '#/components/schemas/Warnings'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '410': {$ref: '#/components/responses/NoLongerThere'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '422': {$ref: '#/components/responses/KeyReused'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/jobs/{job}:
    delete:
      operationId: deleteJob
      x-needs: edit
      tags: [jobs]
      summary: Delete a job without dependents, or a chain with its steps. It can be brought back for 7 days.
      description: Its executions in flight continue, but a chain starts no further steps. A single step stays until the open runs of
        its chain have ended. Returns the deleted job.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - {$ref: '#/components/parameters/Take'}
      - name: force
        description: Delete a chain even if a run has yet to run a step with `on`.
        in: query
        schema: {type: boolean}
      - {$ref: '#/components/parameters/IfMatch'}
      - {$ref: '#/components/parameters/IfNoneMatch'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Job'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
    get:
      operationId: getJob
      x-needs: view
      tags: [jobs]
      summary: A job.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      responses:
        '200':
          description: OK.
          headers:
            ETag:
              description: The revision of the job's definition.
              required: true
              schema: {type: string}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Job'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
    patch:
      operationId: patchJob
      x-needs: edit
      tags: [jobs]
      summary: Merge the body into the job (RFC 7396). null resets a field to its default.
      description: An object also changes single entries of `env`, `headers`, a JSON `body` and other options that the job shows as text,
        and null removes an entry. A text or a list replaces such an option.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - {$ref: '#/components/parameters/Take'}
      - {$ref: '#/components/parameters/IdempotencyKey'}
      - {$ref: '#/components/parameters/IfMatch'}
      - {$ref: '#/components/parameters/IfNoneMatch'}
      requestBody:
        description: 'The schema describes the stored form of values. Other forms are accepted, too: numbers and booleans for strings,
          strings for numbers, `5min` for `5m`, local times, and `executor_config.env` as an object or a list.'
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/JobFields'}
      responses:
        '200':
          description: The stored job, with any warnings; with `runoncreate` also the group of its run.
          headers:
            ETag:
              description: The revision of the job's definition.
              required: true
              schema: {type: string}
            Location:
              required: true
              schema: {type: string}
          content:
            application/json:
              schema:
                allOf:
                - {$ref: '#/components/schemas/Job'}
                - type: object
                  properties:
                    run: {$ref: '#/components/schemas/Run'}
                    warnings: {$ref: '#/components/schemas/Warnings'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '410': {$ref: '#/components/responses/NoLongerThere'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '422': {$ref: '#/components/responses/KeyReused'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
    post:
      operationId: runJobShort
      x-needs: run
      tags: [jobs]
      summary: Run the job now, even if it is disabled, or at a later time. Returns before the run has started.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - {$ref: '#/components/parameters/IdempotencyKey'}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                at: {type: string, format: date-time, nullable: true, description: 'When to run; default: now. Pauses, exclusions, `disabled`
                    and `catchup` affect a run at a later time like a fire of the schedule.'}
                type: {type: string, maxLength: 100, nullable: true, description: 'Free text, such as `deploy`.'}
                description: {type: string, maxLength: 1000, nullable: true}
                parameters:
                  type: object
                  additionalProperties: {}
                  maxProperties: 100
                  nullable: true
                  description: Values of the job's parameters, as strings or as JSON values of their types.
                env:
                  type: object
                  additionalProperties: {type: string}
                  nullable: true
                  description: Added to the run's environment; at most 64,000 bytes.
                nodes:
                  type: array
                  items: {type: string, maxLength: 1000, minLength: 1}
                  maxItems: 1000
                  minItems: 1
                  nullable: true
                  description: Run only on these of the job's nodes.
                tags:
                  type: object
                  additionalProperties: {type: string, maxLength: 1000}
                  maxProperties: 100
                  nullable: true
                  description: Run only on those of the job's nodes that have these tags. As in a job, a tag can have a count.
      responses:
        '200':
          description: The job, and the run's group. The trigger is stored, so the run starts as soon as there is a leader.
          headers:
            Location:
              schema: {type: string}
          content:
            application/json:
              schema:
                allOf:
                - {$ref: '#/components/schemas/Job'}
                - type: object
                  required: [run]
                  properties:
                    run: {$ref: '#/components/schemas/Run'}
                    warnings: {$ref: '#/components/schemas/Warnings'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '410': {$ref: '#/components/responses/NoLongerThere'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '422': {$ref: '#/components/responses/KeyReused'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
    put:
      operationId: replaceJob
      x-needs: edit
      tags: [jobs]
      summary: Create or replace the job. The body must not contain another name.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - {$ref: '#/components/parameters/Take'}
      - {$ref: '#/components/parameters/RunOnCreate'}
      - {$ref: '#/components/parameters/IdempotencyKey'}
      - {$ref: '#/components/parameters/IfMatch'}
      - {$ref: '#/components/parameters/IfNoneMatch'}
      requestBody:
        description: 'The schema describes the stored form of values. Other forms are accepted, too: numbers and booleans for strings,
          strings for numbers, `5min` for `5m`, local times, and `executor_config.env` as an object or a list.'
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/JobFields'}
      responses:
        '200':
          description: The stored job, with any warnings; with `runoncreate` also the group of its run.
          headers:
            ETag:
              description: The revision of the job's definition.
              required: true
              schema: {type: string}
            Location:
              required: true
              schema: {type: string}
          content:
            application/json:
              schema:
                allOf:
                - {$ref: '#/components/schemas/Job'}
                - type: object
                  properties:
                    run: {$ref: '#/components/schemas/Run'}
                    warnings: {$ref: '#/components/schemas/Warnings'}
        '201':
          description: The job is new. The stored job, with any warnings; with `runoncreate` also the group of its run.
          headers:
            ETag:
              description: The revision of the job's definition.
              required: true
              schema: {type: string}
            Location:
              required: true
              schema: {type: string}
          content:
            application/json:
              schema:
                allOf:
                - {$ref: '#/components/schemas/Job'}
                - type: object
                  properties:
                    run: {$ref: '#/components/schemas/Run'}
                    warnings: {$ref: '#/components/schemas/Warnings'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '410': {$ref: '#/components/responses/NoLongerThere'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '422': {$ref: '#/components/responses/KeyReused'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/jobs/{job}/acknowledgement:
    delete:
      operationId: unacknowledge
      x-needs: run
      tags: [notifications]
      summary: Withdraw the acknowledgement of a job's failure. Returns the silence as it was.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Silence'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
    post:
      operationId: acknowledge
      x-needs: run
      tags: [notifications]
      summary: Acknowledge the failure of a job that is broken or flaps, or hand it over. Reminders and escalations stop.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - {$ref: '#/components/parameters/IdempotencyKey'}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                for: {type: string, nullable: true, default: 4h, description: After how long notifications resume if the job is still
                    broken.}
                reason: {type: string, maxLength: 1000, nullable: true, description: 'A note. By default, the note of the current acknowledgement
                    stays.'}
                name: {type: string, maxLength: 60, nullable: true, description: 'The caller''s name, to show instead of `api`. A server
                    that demands a sign-in ignores it.'}
                to: {type: string, maxLength: 60, nullable: true, description: 'The name of the colleague who gets it. By default, the
                    caller does.'}
              additionalProperties: false
      responses:
        '201':
          description: The silence that says who has acknowledged the failure.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Silence'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '410': {$ref: '#/components/responses/NoLongerThere'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '422': {$ref: '#/components/responses/KeyReused'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/jobs/{job}/backfill:
    delete:
      operationId: cancelBackfill
      x-needs: run
      tags: [jobs]
      summary: Start no more fires of the job's backfill. Runs in flight continue.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Backfill'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
    get:
      operationId: getBackfill
      x-needs: view
      tags: [jobs]
      summary: The job's newest backfill and its progress.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Backfill'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
    post:
      operationId: askBackfill
      x-needs: run
      tags: [jobs]
      summary: Start a backfill, which runs past fires of the job's schedule, even if it is disabled. Returns at once.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - {$ref: '#/components/parameters/IdempotencyKey'}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                from: {type: string, format: date-time, description: 'The first fire may be at this time. Without an offset, it is in
                    the job''s time zone.'}
                to: {type: string, format: date-time, nullable: true, description: 'The last fire may be at this time, or at any time
                    on this date; now, if it is not given.'}
                policy:
                  type: string
                  enum: [missing, failed, all, null]
                  nullable: true
                  default: missing
                  description: '`missing`: fires that did not run. `failed`: also fires whose run or chain failed. `all`: all fires.'
                parallel: {type: integer, maximum: 100, minimum: 1, nullable: true, default: 1}
                dry_run: {type: boolean, nullable: true, default: false, description: Only return the fires that would run.}
              required: [from]
              additionalProperties: false
      responses:
        '200':
          description: This was a dry run, or there is nothing to run.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/BackfillChoice'}
        '201':
          description: The backfill has been created.
          headers:
            Location:
              schema: {type: string}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/BackfillChoice'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '410': {$ref: '#/components/responses/NoLongerThere'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '422': {$ref: '#/components/responses/KeyReused'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/jobs/{job}/changes:
    get:
      operationId: changes
      x-needs: view
      tags: [jobs]
      summary: List the changes to a job's definition, newest first. The changes of a deleted job remain available until its runs have
        ended.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Change'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/jobs/{job}/comparison:
    get:
      operationId: getComparison
      x-needs: view
      tags: [jobs]
      summary: How the job compares with its old scheduler, with each machine and the newest differences.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - name: agreed_for
        description: For how long the sides must agree for a job to be green.
        in: query
        schema: {type: string, default: 7d}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ComparisonDetails'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/jobs/{job}/counterpart:
    delete:
      operationId: forgetCounterpart
      x-needs: admin
      tags: [jobs]
      summary: Forget the job's counterpart and its comparison. Both sides stay as they are.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      responses:
        '204': {description: No Content.}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
    put:
      operationId: setCounterpart
      x-needs: admin
      tags: [jobs]
      summary: Say where the job's old scheduler has it. The cluster then watches it there, and can cut it over.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Counterpart'}
      responses:
        '204': {description: No Content.}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/jobs/{job}/executions:
    delete:
      operationId: clearExecutions
      x-needs: edit
      tags: [executions]
      summary: Delete the job's finished executions and set its counters to zero.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      responses:
        '200':
          description: The executions have been deleted. Returns the job.
          headers:
            ETag:
              description: The revision of the job's definition.
              required: true
              schema: {type: string}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Job'}
        '202':
          description: The leader will delete them later. Returns the current job.
          headers:
            ETag:
              description: The revision of the job's definition.
              required: true
              schema: {type: string}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Job'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
    get:
      operationId: listJobExecutions
      x-needs: view
      tags: [executions]
      summary: The job's executions, newest first.
      description: 'As in Dkron, these are the executions that run or have ended, and each has a `started_at`: one that failed before
        its node reported a start has the time when it ended. With `skipped` or `status`, the list is that of `/v1/executions?job=NAME`.'
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - name: _sort
        description: Sorts the executions within each page.
        in: query
        schema:
          type: string
          enum: [id, started_at, finished_at, group, attempt, job_name, node_name, success, state]
      - {$ref: '#/components/parameters/OrderDescending'}
      - name: limit
        in: query
        schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
      - name: cursor
        description: The `X-Next-Cursor` of the page before.
        in: query
        schema: {type: string}
      - {$ref: '#/components/parameters/OutputSizeLimit'}
      - {$ref: '#/components/parameters/LastLine'}
      - {$ref: '#/components/parameters/ExitCode'}
      - {$ref: '#/components/parameters/TriggerType'}
      - {$ref: '#/components/parameters/OutputText'}
      - {$ref: '#/components/parameters/IgnoreCase'}
      - {$ref: '#/components/parameters/Late'}
      - name: missed
        description: Only the fires that should have run, whether missed or skipped for lack of a node (`true`), or all others.
        in: query
        schema: {type: boolean}
      - {$ref: '#/components/parameters/JobTags'}
      - name: status
        description: One state or several, separated by commas.
        in: query
        style: form
        explode: false
        schema:
          type: array
          items: {$ref: '#/components/schemas/State'}
      - {$ref: '#/components/parameters/RunId'}
      - name: group
        description: As `run_id`.
        in: query
        schema: {type: integer, format: int64, minimum: 1, maximum: 9223372036854775807}
      - name: node
        in: query
        schema: {type: string}
      - name: since
        description: Earliest group, as a time.
        in: query
        schema: {type: string, format: date-time}
      - name: until
        description: Latest group, as a time.
        in: query
        schema: {type: string, format: date-time}
      - name: skipped
        description: Also lists fires that were skipped or missed, and runs that have not started yet (`queued`, `dispatched`).
        in: query
        schema: {type: boolean, default: false}
      responses:
        '200':
          description: OK.
          headers:
            X-Total-Count:
              description: The total number on all pages. Only in lists of a single job.
              schema: {type: string}
            X-Next-Cursor:
              description: The `cursor` for the next page. The last page has none.
              schema: {type: string}
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Execution'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
    post:
      operationId: addExecutions
      x-needs: edit
      tags: [executions]
      summary: Add finished executions from another system to the job's history. If one execution is invalid, none is written. Writing
        them again changes nothing.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - name: count
        description: 'Also add each execution once to the job''s counters and statistics. Send them in the order in which they ended:
          one that ended before the last counted one is stored, but not counted.'
        in: query
        allowEmptyValue: true
        schema: {$ref: '#/components/schemas/Switch'}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: array
              items: {$ref: '#/components/schemas/FinishedExecution'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Imported'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/jobs/{job}/executions/{execution}:
    get:
      operationId: getExecution
      x-needs: view
      tags: [executions]
      summary: An execution.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - {$ref: '#/components/parameters/Execution'}
      - {$ref: '#/components/parameters/OutputSizeLimit'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Execution'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/jobs/{job}/executions/{execution}/file:
    get:
      operationId: downloadFile
      x-needs: output
      tags: [executions]
      summary: Download a file that an execution has left.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - {$ref: '#/components/parameters/Execution'}
      - name: name
        description: The file's name, as the list has it.
        in: query
        schema: {type: string}
      responses:
        '200':
          description: OK.
          content:
            application/octet-stream:
              schema: {type: string}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '410': {$ref: '#/components/responses/NoLongerThere'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/jobs/{job}/executions/{execution}/files:
    get:
      operationId: listFiles
      x-needs: output
      tags: [executions]
      summary: The files that an execution has left. A link is listed like the file to which it leads.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - {$ref: '#/components/parameters/Execution'}
      - name: parents
        description: List the files of the runs that have started it instead, as far as you may read their output.
        in: query
        allowEmptyValue: true
        schema: {$ref: '#/components/schemas/Switch'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/RunFile'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '410': {$ref: '#/components/responses/NoLongerThere'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/jobs/{job}/executions/{execution}/kill:
    post:
      operationId: killExecution
      x-needs: run
      tags: [executions]
      summary: End an execution by sending TERM to its whole process group, and KILL after its grace period. Returns the execution. It
        may not have ended yet.
      description: An execution that has not started is ended too, and no retry follows. The job may have been deleted.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - {$ref: '#/components/parameters/Execution'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Execution'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/jobs/{job}/executions/{execution}/output:
    get:
      operationId: getOutput
      x-needs: output
      tags: [executions]
      summary: An execution's output, byte for byte, or a live stream of it.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - {$ref: '#/components/parameters/Execution'}
      - name: offset
        description: The first byte to return. A negative number counts from the end. With `follow`, one that asks for more than the kept
          end of a cut output gets its beginning too.
        in: query
        schema: {type: integer, minimum: -9007199254740992, maximum: 9007199254740992}
      - name: follow
        description: 'Answer with server-sent events: `output` with `{"offset": 0, "data": "text"}`, and at the end `end` with the execution.
          An event''s id is the offset at which to resume.'
        in: query
        allowEmptyValue: true
        schema: {$ref: '#/components/schemas/Switch'}
      - name: times
        description: 'With `follow`: send the event `times` before `end`, if the execution has time stamps. Its data is `{"lines": 120,
          "precision_seconds": 1, "marks": [{"line": 1, "time": "2026-11-01T02:30:00Z"}]}`. `lines` counts all lines, also those that
          are no longer stored. A mark says when a line began. The lines up to the next mark began less than `precision_seconds` later.'
        in: query
        allowEmptyValue: true
        schema: {$ref: '#/components/schemas/Switch'}
      - name: Last-Event-ID
        in: header
        description: Resumes after the event with this id.
        schema: {type: string}
      responses:
        '200':
          description: 'Without `offset`: all stored output, with a line in place of missing bytes that says how many they are. With `offset`:
            the stored output from there up to the first byte that is missing.'
          headers:
            X-Output-Start:
              description: 'The offset of the first returned byte: above `offset` if earlier bytes are gone.'
              schema: {type: string}
            X-Output-Size:
              description: The end of what is stored, in bytes.
              schema: {type: string}
          content:
            text/plain:
              schema: {type: string}
            text/event-stream:
              schema: {$ref: '#/components/schemas/Event'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/jobs/{job}/explain:
    get:
      operationId: explain
      x-needs: view
      tags: [schedules]
      summary: Why the job ran, did not run, ran late or will run in the second of the given time, and who was notified.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - name: run
        description: The id of the run that `told` is about. Its time is then the default of `at`.
        in: query
        schema: {type: integer, format: int64, minimum: 1}
      - name: at
        description: 'Default: the job''s next fire, or else now.'
        in: query
        schema: {type: string, format: date-time}
      - name: around
        description: How many fires and runs `before` and `after` contain.
        in: query
        schema: {type: integer, minimum: 0, maximum: 20, default: 0}
      - name: timezone
        description: 'The IANA time zone for the times in the texts. Default: the job''s.'
        in: query
        schema: {type: string}
      - name: minute
        description: If `at` is a full minute and nothing happened in its first second, explain the first fire in that minute, or else
          the closest run.
        in: query
        schema: {type: boolean, default: false}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Explanation'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/jobs/{job}/give-back:
    post:
      operationId: giveBack
      x-needs: edit
      tags: [jobs]
      summary: Let the old scheduler run the job again from the next fire on, and keep it here as a shadow. Returns at once.
      description: For a shadow, this resumes the job at its old scheduler if it is stopped there.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                by_hand: {type: boolean, nullable: true, default: false, description: 'Only let the job''s fires wait. You switch the
                    old scheduler, and then send `POST /v1/jobs/{job}/switch`.'}
              additionalProperties: false
      responses:
        '202':
          description: The request is stored. `GET /v1/moves` shows its progress.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Move'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/jobs/{job}/graph:
    get:
      operationId: getJobGraph
      x-needs: view
      tags: [jobs]
      summary: The job, and all its direct and indirect parents and dependents. Sorted by name.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Graph'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/jobs/{job}/history:
    get:
      operationId: history
      x-needs: view
      tags: [executions]
      summary: The newest executions of a job as compact columns of equal length, newest first.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - name: limit
        in: query
        schema: {type: integer, minimum: 1, maximum: 5000, default: 2000}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/HistoryColumns'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/jobs/{job}/links:
    get:
      operationId: jobLinks
      x-needs: view
      tags: [links]
      summary: A job's signed links, without their paths, the oldest first.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Link'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
    post:
      operationId: createLink
      x-needs: edit
      tags: [links]
      summary: Create a link that runs the job without a token until it expires, is revoked, or ends with its owner.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - {$ref: '#/components/parameters/IdempotencyKey'}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                type: {type: string, maxLength: 100, nullable: true}
                description: {type: string, maxLength: 1000, nullable: true}
                parameters:
                  type: object
                  additionalProperties: {}
                  maxProperties: 100
                  nullable: true
                  description: The parameters of its runs. Users of the link can't change them.
                env:
                  type: object
                  additionalProperties: {type: string}
                  nullable: true
                  description: Environment variables for its runs, at most 64,000 bytes. Users of the link can't change them.
                valid_for: {type: string, nullable: true, default: 7d, description: 'A duration, such as 24h or 30d.'}
                once: {type: boolean, nullable: true, default: false, description: It can be used only once.}
              additionalProperties: false
      responses:
        '201':
          description: The link. Only this response has its `path`, which contains the secret.
          content:
            application/json:
              schema:
                allOf:
                - {$ref: '#/components/schemas/Link'}
                - type: object
                  required: [path]
                  properties:
                    path: {type: string}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '410': {$ref: '#/components/responses/NoLongerThere'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '422': {$ref: '#/components/responses/KeyReused'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/jobs/{job}/links/{link}:
    delete:
      operationId: revokeLink
      x-needs: edit
      tags: [links]
      summary: Revoke a link. Returns the link as it was.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - name: link
        description: The link's id.
        in: path
        required: true
        schema: {type: string, minLength: 1}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Link'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/jobs/{job}/links/{link}/owner:
    put:
      operationId: takeLink
      x-needs: admin
      tags: [links]
      summary: Take a link over, also one that has ended with its owner. It then belongs to the caller, and keeps its URL.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - name: link
        description: The link's id.
        in: path
        required: true
        schema: {type: string, minLength: 1}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Link'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/jobs/{job}/next:
    get:
      operationId: nextFires
      x-needs: view
      tags: [schedules]
      summary: The job's next fires. A disabled, expired or dependent job has none.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - name: count
        in: query
        schema: {type: integer, minimum: 1, maximum: 1000, default: 5}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Fires'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/jobs/{job}/ping:
    get:
      operationId: pingUrl
      x-needs: edit
      tags: [executions]
      summary: The URL at which the runs of an external job can be reported without a token.
      description: The first request creates it. Needs a token with the scope `write`.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/PingUrl'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
    post:
      operationId: renewPingUrl
      x-needs: edit
      tags: [executions]
      summary: Replace the URL by a new one. The old one no longer works.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/PingUrl'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/jobs/{job}/placement:
    get:
      operationId: getPlacement
      x-needs: view
      tags: [jobs]
      summary: Where the job would run now.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Placement'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/jobs/{job}/recipients:
    get:
      operationId: recipients
      x-needs: view
      tags: [notifications]
      summary: Who is notified about a job, and of what. Returns the channels that the server would choose now.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Recipients'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/jobs/{job}/records/{id}:
    put:
      operationId: putRecord
      x-needs: run
      tags: [executions]
      summary: Report a run of an external job.
      description: The job has the executor `external`. Report a run when it starts, when it has ended, or both times. Reports may come
        late, repeatedly and in any order, to any server, also while there is no leader.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - name: id
        description: The id that the host gives to the run. It must be unique for the job.
        in: path
        required: true
        schema: {type: string, minLength: 1, maxLength: 64, pattern: '^[A-Za-z0-9-]+$'}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [host]
              properties:
                host: {type: string, maxLength: 255, minLength: 1, description: 'The host on which it runs, without spaces and slashes.'}
                started_at: {type: string, format: date-time, nullable: true}
                finished_at: {type: string, format: date-time, nullable: true, description: 'null: it still runs.'}
                exit_code: {type: integer, minimum: -2147483648, nullable: true, maximum: 4294967295, description: '0: it succeeded. null
                    at the end: it could not be started, or ended in another way.'}
                error: {type: string, maxLength: 100000, nullable: true, description: Why it failed. The first 500 characters are kept.}
                output_size: {type: integer, maximum: 9007199254740992, minimum: 0, nullable: true, description: How many bytes it has
                    written.}
                cpu_seconds: {type: number, maximum: 1000000000, minimum: 0, nullable: true, description: Its processor time.}
                max_memory: {type: integer, maximum: 9007199254740992, minimum: 0, nullable: true, description: Its peak memory in bytes.}
                command: {type: string, maxLength: 100000, nullable: true, description: Its command line. The first 1000 characters are
                    kept.}
                now: {type: string, format: date-time, nullable: true, description: The host's time when it sends the request. The server
                    uses it to correct the other times.}
              example: {host: db1, started_at: '2026-12-20T02:30:00Z', finished_at: '2026-12-20T02:31:12Z', exit_code: 0}
              additionalProperties: false
      responses:
        '200':
          description: The report is stored. `execution` is the id of the run's execution.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Recorded'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/jobs/{job}/records/{id}/output:
    put:
      operationId: putRecordOutput
      x-needs: run
      tags: [executions]
      summary: Store part of the output of a run that was reported, or will be.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - name: id
        description: The id that the host gives to the run. It must be unique for the job.
        in: path
        required: true
        schema: {type: string, minLength: 1, maxLength: 64, pattern: '^[A-Za-z0-9-]+$'}
      - name: offset
        description: The position of the body's first byte in the output.
        in: query
        schema: {type: integer, minimum: 0, maximum: 9007199254740992, default: 0}
      requestBody:
        description: The bytes, at most 16 MiB. Sending them again changes nothing.
        content:
          application/octet-stream:
            schema: {type: string, format: binary}
      responses:
        '200':
          description: The report is stored. `execution` is the id of the run's execution.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Recorded'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/jobs/{job}/rename:
    post:
      operationId: renameJob
      x-needs: edit
      tags: [jobs]
      summary: Rename a job, with its history, dependents and silences. Its runs in flight continue. The steps of a chain follow it.
      description: Your roles must allow you to write the job under both names, and to edit its dependents. The request waits up to 10
        seconds. If it then responds with 503, the rename still takes place.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [name]
              properties:
                name: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$', description: The job's new name.}
              additionalProperties: false
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Renamed'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/jobs/{job}/rerun:
    post:
      operationId: rerunFailure
      x-needs: run
      tags: [jobs]
      summary: Repeat the job's newest run that failed or was missed, and that no rerun or backfill has made up for.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - {$ref: '#/components/parameters/IdempotencyKey'}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                nodes:
                  oneOf:
                  - type: string
                    enum: [failed, all]
                  - type: array
                    items: {type: string, maxLength: 255, minLength: 1}
                    minItems: 1
                parameters:
                  type: object
                  additionalProperties: {}
                  maxProperties: 100
                  nullable: true
                dry_run: {type: boolean, nullable: true, default: false}
              additionalProperties: false
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Rerun'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '410': {$ref: '#/components/responses/NoLongerThere'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '422': {$ref: '#/components/responses/KeyReused'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/jobs/{job}/run:
    post:
      operationId: runJob
      x-needs: run
      tags: [jobs]
      summary: Run the job now, even if it is disabled, or at a later time. Returns before the run has started.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - {$ref: '#/components/parameters/IdempotencyKey'}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                at: {type: string, format: date-time, nullable: true, description: 'When to run; default: now. Pauses, exclusions, `disabled`
                    and `catchup` affect a run at a later time like a fire of the schedule.'}
                type: {type: string, maxLength: 100, nullable: true, description: 'Free text, such as `deploy`.'}
                description: {type: string, maxLength: 1000, nullable: true}
                parameters:
                  type: object
                  additionalProperties: {}
                  maxProperties: 100
                  nullable: true
                  description: Values of the job's parameters, as strings or as JSON values of their types.
                env:
                  type: object
                  additionalProperties: {type: string}
                  nullable: true
                  description: Added to the run's environment; at most 64,000 bytes.
                nodes:
                  type: array
                  items: {type: string, maxLength: 1000, minLength: 1}
                  maxItems: 1000
                  minItems: 1
                  nullable: true
                  description: Run only on these of the job's nodes.
                tags:
                  type: object
                  additionalProperties: {type: string, maxLength: 1000}
                  maxProperties: 100
                  nullable: true
                  description: Run only on those of the job's nodes that have these tags. As in a job, a tag can have a count.
      responses:
        '200':
          description: The job, and the run's group. The trigger is stored, so the run starts as soon as there is a leader.
          headers:
            Location:
              schema: {type: string}
          content:
            application/json:
              schema:
                allOf:
                - {$ref: '#/components/schemas/Job'}
                - type: object
                  required: [run]
                  properties:
                    run: {$ref: '#/components/schemas/Run'}
                    warnings: {$ref: '#/components/schemas/Warnings'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '410': {$ref: '#/components/responses/NoLongerThere'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '422': {$ref: '#/components/responses/KeyReused'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/jobs/{job}/runs/{run}:
    get:
      operationId: getRun
      x-needs: view
      tags: [executions]
      summary: The state of a run, and its executions. A run is available from the moment it is triggered.
      description: An ephemeral job's run is still found for 10 minutes after the job was deleted, unless its name is reused.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - {$ref: '#/components/parameters/Run'}
      - {$ref: '#/components/parameters/OutputSizeLimit'}
      - {$ref: '#/components/parameters/LastLine'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RunResult'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/jobs/{job}/runs/{run}/approval:
    get:
      operationId: approval
      x-needs: view
      tags: [jobs]
      summary: A run that waits for approval, with its parameters and its parents' data.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - {$ref: '#/components/parameters/Run'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Approval'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409':
          description: The run doesn't wait for approval.
          content:
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/jobs/{job}/runs/{run}/approve:
    post:
      operationId: approve
      x-needs: view
      tags: [jobs]
      summary: Let a run start that waits for approval. You need the role in the job's `approval`, or be an administrator.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - {$ref: '#/components/parameters/Run'}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                comment: {type: string, maxLength: 200, nullable: true, description: 'Why you approve or reject it, for the run''s record
                    and the audit log.'}
              additionalProperties: false
      responses:
        '200':
          description: What you have approved.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Approval'}
        '202':
          description: Your answer is stored, but no leader has applied it yet.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Approval'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409':
          description: The run doesn't wait for approval.
          content:
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/jobs/{job}/runs/{run}/chain:
    get:
      operationId: getChain
      x-needs: view
      tags: [executions]
      summary: 'The chain to which a run belongs: the runs that led to it, and all steps that follow from those.'
      description: Steps that the caller may not see are left out, and only count through their chain. The search covers up to 1,000 steps
        and their newest 20,000 executions.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - {$ref: '#/components/parameters/Run'}
      - {$ref: '#/components/parameters/LastLine'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Chain'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/jobs/{job}/runs/{run}/reject:
    post:
      operationId: reject
      x-needs: view
      tags: [jobs]
      summary: Skip a run that waits for approval. You need the role in the job's `approval`, or be an administrator.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - {$ref: '#/components/parameters/Run'}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                comment: {type: string, maxLength: 200, nullable: true, description: 'Why you approve or reject it, for the run''s record
                    and the audit log.'}
              additionalProperties: false
      responses:
        '200':
          description: What you have rejected.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Approval'}
        '202':
          description: Your answer is stored, but no leader has applied it yet.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Approval'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409':
          description: The run doesn't wait for approval.
          content:
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/jobs/{job}/runs/{run}/rerun:
    post:
      operationId: rerun
      x-needs: run
      tags: [jobs]
      summary: Run the job again, with the scheduled time, parameters and environment of a run that has ended.
      description: The job runs as it is defined now, even if it is disabled. Its dependents follow for the same time. A chain keeps the
        steps that have succeeded and follow nothing that is repeated. The rerun of a step is one of its chain, which repeats that step
        in any case.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - {$ref: '#/components/parameters/Run'}
      - {$ref: '#/components/parameters/IdempotencyKey'}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                nodes:
                  oneOf:
                  - type: string
                    enum: [failed, all]
                  - type: array
                    items: {type: string, maxLength: 255, minLength: 1}
                    minItems: 1
                parameters:
                  type: object
                  additionalProperties: {}
                  maxProperties: 100
                  nullable: true
                dry_run: {type: boolean, nullable: true, default: false}
              additionalProperties: false
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Rerun'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '410': {$ref: '#/components/responses/NoLongerThere'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '422': {$ref: '#/components/responses/KeyReused'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/jobs/{job}/switch:
    delete:
      operationId: cancelSwitch
      x-needs: edit
      tags: [jobs]
      summary: Cancel a manual cutover, or a cutover whose fires don't wait yet. The old scheduler must be as it was.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      responses:
        '200':
          description: The job stays on its side.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Move'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
    post:
      operationId: finishSwitch
      x-needs: edit
      tags: [jobs]
      summary: Finish a manual cutover, after you have stopped or started the job at its old scheduler.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                at: {type: string, format: date-time, nullable: true, description: 'When you switched the old scheduler; now, if it is
                    not given.'}
              additionalProperties: false
      responses:
        '200':
          description: The job is on the other side.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Move'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/jobs/{job}/take:
    post:
      operationId: takeOver
      x-needs: edit
      tags: [jobs]
      summary: Stop a shadow at its old scheduler, and run it here from the next fire on. Returns at once.
      description: Asking again changes nothing. Dependent jobs move with their parents.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                by_hand: {type: boolean, nullable: true, default: false, description: 'Only let the job''s fires wait. You switch the
                    old scheduler, and then send `POST /v1/jobs/{job}/switch`.'}
              additionalProperties: false
      responses:
        '202':
          description: The request is stored. `GET /v1/moves` shows its progress.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Move'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/jobs/{job}/toggle:
    post:
      operationId: toggleJob
      x-needs: edit
      tags: [jobs]
      summary: Disable an enabled job, or enable a disabled one.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - {$ref: '#/components/parameters/IdempotencyKey'}
      - {$ref: '#/components/parameters/IfMatch'}
      - {$ref: '#/components/parameters/IfNoneMatch'}
      responses:
        '200':
          description: The stored job, with any warnings; with `runoncreate` also the group of its run.
          headers:
            ETag:
              description: The revision of the job's definition.
              required: true
              schema: {type: string}
            Location:
              required: true
              schema: {type: string}
          content:
            application/json:
              schema:
                allOf:
                - {$ref: '#/components/schemas/Job'}
                - type: object
                  properties:
                    run: {$ref: '#/components/schemas/Run'}
                    warnings: {$ref: '#/components/schemas/Warnings'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '410': {$ref: '#/components/responses/NoLongerThere'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '422': {$ref: '#/components/responses/KeyReused'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/jobs/{job}/triggers:
    get:
      operationId: jobTriggers
      x-needs: view
      tags: [jobs]
      summary: A job's triggers whose runs have not started, the earliest first.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - name: _start
        description: First trigger of the slice, counted from 0.
        in: query
        schema: {type: integer, minimum: 0, maximum: 9007199254740992}
      - name: _end
        description: The slice ends before this trigger.
        in: query
        schema: {type: integer, minimum: 0, maximum: 9007199254740992}
      responses:
        '200':
          description: OK.
          headers:
            X-Total-Count:
              description: The total number, regardless of `_start` and `_end`.
              required: true
              schema: {type: string}
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Trigger'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/jobs/{job}/triggers/{group}:
    delete:
      operationId: cancelTrigger
      x-needs: run
      tags: [jobs]
      summary: Cancel a trigger whose run has not started. It is recorded as skipped, with the reason `cancelled`.
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - name: group
        description: The run's `run_id`.
        in: path
        required: true
        schema: {$ref: '#/components/schemas/RunId'}
      responses:
        '200':
          description: The cancelled trigger.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Trigger'}
        '202':
          description: The leader has not cancelled it yet.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Trigger'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/join-command:
    get:
      operationId: joinCommand
      x-needs: admin
      tags: [cluster]
      summary: The command line that starts another node. It has the cluster's key, so the request is audited.
      parameters:
      - name: agent
        description: For a node that only runs jobs, instead of a server.
        in: query
        schema: {type: boolean}
      responses:
        '200':
          description: The command line, and what else the node needs.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/JoinCommand'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
    post:
      operationId: createJoinCommand
      x-needs: admin
      tags: [cluster]
      summary: The command line that adds a node, with a new join token instead of the key.
      description: The token works until it expires or `DELETE /v1/tokens/{token}` revokes it.
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                agent: {type: boolean, nullable: true, default: false, description: 'For a node that only runs jobs, instead of a server.
                    If the cluster has a key, the agent only dials out.'}
                service: {type: boolean, nullable: true, description: 'Whether the line installs a service. Without that, a node that
                    gossips gets the answer of GET. Default: whether `dkron service install` set up this server.'}
                ttl: {type: string, nullable: true, default: 1h, description: 'How long the token works, at most `7d`. Default: `1h`.'}
                gossip: {type: boolean, nullable: true, default: false, description: 'For an agent that gets the cluster''s key and gossips,
                    instead of dialling out.'}
                node: {type: string, nullable: true, description: 'The name of the agent that dials out. Default: any number of machines,
                    each with an unused name.'}
                tags:
                  type: object
                  additionalProperties: {type: string}
                  nullable: true
                  description: The tags of the agents that dial out. They can't set others.
                url: {type: string, nullable: true, description: 'Where they reach a server''s API or RPC port. Default: `public-url`,
                    and the RPC ports.'}
                own: {type: boolean, nullable: true, default: false, description: Lets a standby have agents of its own. Those of the
                    other cluster then no longer follow a switch.}
              additionalProperties: false
      responses:
        '200':
          description: The command line, and what else the node needs.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/JoinCommand'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/keyring:
    get:
      operationId: listKeys
      x-needs: admin
      tags: [cluster]
      summary: The gossip keys of all nodes. If the servers have tokens, this needs one with the scope `write`.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/KeyReport'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409':
          description: Gossip is not encrypted in this cluster.
          content:
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/keyring/install:
    post:
      operationId: installKey
      x-needs: admin
      tags: [cluster]
      summary: Install a key with which all nodes can decrypt. Unless `complete` is true, repeat the request.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [key]
              properties:
                key: {type: string, description: 'Base64 of 16, 24 or 32 bytes, as `dkron keygen` prints it.'}
              additionalProperties: false
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/KeyReport'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409':
          description: Gossip is not encrypted in this cluster.
          content:
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/keyring/remove:
    post:
      operationId: removeKey
      x-needs: admin
      tags: [cluster]
      summary: Remove a key from all nodes. It must not be in use. Unless `complete` is true, repeat the request.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [key]
              properties:
                key: {type: string, description: 'Base64 of 16, 24 or 32 bytes, as `dkron keygen` prints it.'}
              additionalProperties: false
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/KeyReport'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409':
          description: Gossip is not encrypted in this cluster.
          content:
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/keyring/use:
    post:
      operationId: useKey
      x-needs: admin
      tags: [cluster]
      summary: Make all nodes encrypt with an installed key. Unless `complete` is true, repeat the request.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [key]
              properties:
                key: {type: string, description: 'Base64 of 16, 24 or 32 bytes, as `dkron keygen` prints it.'}
              additionalProperties: false
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/KeyReport'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409':
          description: Gossip is not encrypted in this cluster.
          content:
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/leader:
    get:
      operationId: leader
      x-needs: sign-in
      tags: [cluster]
      summary: The leader.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Member'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/leave:
    post:
      operationId: leave
      x-needs: admin
      tags: [cluster]
      summary: Make this node leave the cluster and stop.
      responses:
        '200':
          description: The node is leaving. These members remain.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Member'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/links:
    get:
      operationId: links
      x-needs: view
      tags: [links]
      summary: The signed links of all jobs, without their paths, the oldest first.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Link'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/links/{job}/{token}:
    get:
      operationId: askLink
      x-needs: nothing
      tags: [links]
      summary: A page with a button that uses the link. The page itself does not run the job. Needs no token.
      security:
      - {}
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - name: token
        in: path
        required: true
        schema: {type: string, minLength: 1}
      responses:
        '200':
          description: OK.
          content:
            text/html:
              schema: {type: string}
        '400': {$ref: '#/components/responses/BadRequest'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '410':
          description: The link has expired or has been used.
          content:
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
        '421': {$ref: '#/components/responses/Misdirected'}
    post:
      operationId: useLink
      x-needs: nothing
      tags: [links]
      summary: Run the link's job. Needs no token, and ignores the body.
      security:
      - {}
      parameters:
      - {$ref: '#/components/parameters/Job'}
      - name: token
        in: path
        required: true
        schema: {type: string, minLength: 1}
      - {$ref: '#/components/parameters/IdempotencyKey'}
      responses:
        '200':
          description: The trigger is stored.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/UsedLink'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '410':
          description: The link has expired or has been used.
          content:
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '422': {$ref: '#/components/responses/KeyReused'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/members:
    get:
      operationId: members
      x-needs: sign-in
      tags: [cluster]
      summary: All known nodes.
      responses:
        '200':
          description: OK.
          headers:
            X-Total-Count:
              description: The total number, regardless of `_start` and `_end`.
              required: true
              schema: {type: string}
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Member'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/moves:
    get:
      operationId: moves
      x-needs: view
      tags: [jobs]
      summary: The jobs that have a counterpart at an old scheduler, and who runs them. Sorted by name.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Move'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/nodes:
    get:
      operationId: nodes
      x-needs: sign-in
      tags: [cluster]
      summary: The nodes, with the number of executions on each. Sorted by name.
      parameters:
      - name: tags
        description: Only nodes on which a job with these tags could run now, as in `tags[role]=web:1`.
        in: query
        style: deepObject
        explode: true
        schema:
          type: object
          additionalProperties: {type: string}
      - name: executor
        description: Leaves out the nodes whose limits forbid jobs with this executor.
        in: query
        schema: {type: string}
      - name: su
        description: With `executor=shell`, the job's user. The default is the agent's user.
        in: query
        schema: {type: string}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Node'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/nodes/{node}:
    delete:
      operationId: removeNode
      x-needs: admin
      tags: [cluster]
      summary: Remove a node that is gone for good. It counts as left, and a server is removed from an embedded store.
      description: The key of an agent that dials out stops working, but not the token of its fleet. Any other node still has the cluster's
        key, and can join again.
      parameters:
      - {$ref: '#/components/parameters/Node'}
      responses:
        '204': {description: No Content.}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
    get:
      operationId: node
      x-needs: sign-in
      tags: [cluster]
      summary: A node, and the jobs that can run on it.
      parameters:
      - {$ref: '#/components/parameters/Node'}
      - name: limit
        description: The most jobs to list.
        in: query
        schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/NodeWithJobs'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/nodes/{node}/drain:
    post:
      operationId: drain
      x-needs: admin
      tags: [cluster]
      summary: Drain a node, so that it gets no new runs. Runs in flight continue, and so do their retries on that node.
      parameters:
      - {$ref: '#/components/parameters/Node'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Member'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/nodes/{node}/impact:
    get:
      operationId: nodeImpact
      x-needs: sign-in
      tags: [cluster]
      summary: The jobs that have no node, or fewer, while this one is drained, down or gone.
      parameters:
      - {$ref: '#/components/parameters/Node'}
      - name: limit
        description: The most jobs in each list.
        in: query
        schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
      responses:
        '200':
          description: The jobs. They are the same whether the node is in service or not.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/NodeImpact'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/nodes/{node}/leave:
    post:
      operationId: dismiss
      x-needs: admin
      tags: [cluster]
      summary: Make a node leave the cluster and stop, also one that is not a server. Its runs in flight continue.
      parameters:
      - {$ref: '#/components/parameters/Node'}
      responses:
        '200':
          description: The node has agreed to leave.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Member'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409':
          description: The node is not running, or does not answer.
          content:
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/nodes/{node}/revoke:
    post:
      operationId: revokeNode
      x-needs: admin
      tags: [cluster]
      summary: End the access of an agent that dials out, and the join token that has enrolled it. This can be repeated.
      parameters:
      - {$ref: '#/components/parameters/Node'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RevokedNode'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409':
          description: The node has the cluster's key instead of its own.
          content:
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/nodes/{node}/undrain:
    post:
      operationId: undrain
      x-needs: admin
      tags: [cluster]
      summary: Stop draining a node.
      parameters:
      - {$ref: '#/components/parameters/Node'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Member'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/notifications:
    get:
      operationId: notifications
      x-needs: view
      tags: [notifications]
      summary: The latest notifications, newest first.
      description: They are kept for 30 days, but at most 500.
      parameters:
      - name: limit
        in: query
        schema: {type: integer, minimum: 1, maximum: 500, default: 100}
      - name: job
        description: Only about this job.
        in: query
        schema: {type: string}
      - name: channel
        description: Only to this channel.
        in: query
        schema: {type: string}
      - name: since
        description: Only those made at this time or later.
        in: query
        schema: {type: string, format: date-time}
      - name: until
        description: Only those made at this time or earlier.
        in: query
        schema: {type: string, format: date-time}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Notification'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/notifications/preview:
    post:
      operationId: previewRecipients
      x-needs: view
      tags: [notifications]
      summary: Who would be notified about a job, without creating it.
      requestBody:
        description: The fields of a job that decide who is notified. Others are ignored.
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                notify: {$ref: '#/components/schemas/NotifyFields'}
                tags:
                  type: object
                  additionalProperties: {type: string, maxLength: 1000}
                  maxProperties: 100
                  nullable: true
                metadata:
                  type: object
                  additionalProperties: {type: string, maxLength: 100000}
                  maxProperties: 100
                  nullable: true
                concurrency_groups:
                  type: array
                  items: {type: string, pattern: '^[- A-Za-z0-9_+.:@]{1,64}$'}
                  maxItems: 10
                  nullable: true
                owner: {type: string, maxLength: 1000, nullable: true}
                owner_email: {type: string, maxLength: 1000, nullable: true}
                name: {type: string, nullable: true}
      responses:
        '200':
          description: The channels that the server would choose now.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Recipients'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/notifiers:
    get:
      operationId: notifiers
      x-needs: sign-in
      tags: [notifications]
      summary: The notifiers of packages that this server has and that channels can use, by name.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Notifier'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/openapi.yaml:
    get:
      operationId: openapi
      x-needs: sign-in
      tags: [cluster]
      summary: This document.
      responses:
        '200':
          description: OK.
          content:
            application/yaml:
              schema: {}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/overview:
    get:
      operationId: overview
      x-needs: view
      tags: [cluster]
      summary: This server's view of the cluster's health, running executions, the last day's problems and next fires.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Overview'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/pause:
    get:
      operationId: paused
      x-needs: sign-in
      tags: [cluster]
      summary: Whether all scheduling is paused.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Pause'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
    post:
      operationId: pause
      x-needs: admin
      tags: [cluster]
      summary: Pause all scheduling in the cluster, unless it is paused already. Runs in flight continue.
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                reason: {type: string, nullable: true, maxLength: 1000}
              nullable: true
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Pause'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/people/{person}:
    delete:
      operationId: endPerson
      x-needs: admin
      tags: [access]
      summary: 'Offboard a user: end their sessions and signed links, and revoke the token with their name.'
      parameters:
      - name: person
        description: The name under which the user's changes are recorded.
        in: path
        required: true
        schema: {type: string, minLength: 1}
      responses:
        '200':
          description: What has ended, and what they may still have.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Leaver'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/period:
    get:
      operationId: period
      x-needs: view
      tags: [cluster]
      summary: What happened in a period, and which jobs are still broken.
      description: Counts are of the executions that `/v1/executions` lists with the same `since` and `until`. The history may no longer
        keep all successes of a frequent job; those of the last day are counted nevertheless. A response may be five seconds old.
      parameters:
      - name: since
        description: 'Earliest group, as a time. Default: 24 hours before `until`.'
        in: query
        schema: {type: string, format: date-time}
      - name: until
        description: 'Latest group, as a time. Default: the end of this minute.'
        in: query
        schema: {type: string, format: date-time}
      - name: worst_first
        description: 'Begin `broken` with the worst job. The first difference decides: it is urgent; it is neither acknowledged nor silenced;
          it fails or doesn''t run, and is not just late or slow; it blocks more jobs; it has been broken for longer.'
        in: query
        schema: {type: boolean, default: false}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Period'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/ping/{key}:
    get:
      operationId: ping
      x-needs: nothing
      tags: [executions]
      summary: Report the start or the end of a run. Without a `signal`, the run has succeeded. Needs no token.
      security:
      - {}
      parameters:
      - name: key
        in: path
        required: true
        schema: {type: string, minLength: 1}
      - name: rid
        description: Identifies the run, which separates overlapping runs and makes repeated pings harmless.
        in: query
        schema: {type: string, maxLength: 59, pattern: '^[A-Za-z0-9-]*$'}
      responses:
        '200':
          description: The ping is stored.
          content:
            text/plain:
              schema:
                type: string
                enum: [OK]
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
    post:
      operationId: pingWithOutput
      x-needs: nothing
      tags: [executions]
      summary: Report the start or the end of a run. Without a `signal`, the run has succeeded. Needs no token.
      security:
      - {}
      parameters:
      - name: key
        in: path
        required: true
        schema: {type: string, minLength: 1}
      - name: rid
        description: Identifies the run, which separates overlapping runs and makes repeated pings harmless.
        in: query
        schema: {type: string, maxLength: 59, pattern: '^[A-Za-z0-9-]*$'}
      requestBody:
        description: Output of the run. The last 100,000 bytes are kept.
        content:
          text/plain:
            schema: {type: string}
      responses:
        '200':
          description: The ping is stored.
          content:
            text/plain:
              schema:
                type: string
                enum: [OK]
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/ping/{key}/{signal}:
    get:
      operationId: pingSignal
      x-needs: nothing
      tags: [executions]
      summary: Report the start or the end of a run. Without a `signal`, the run has succeeded. Needs no token.
      security:
      - {}
      parameters:
      - name: key
        in: path
        required: true
        schema: {type: string, minLength: 1}
      - name: signal
        description: '`start`: a run has started. `fail`: it has failed. A number from 0 to 255: it has ended with this exit code. `log`:
          only add the body to the output.'
        in: path
        required: true
        schema: {type: string, pattern: '^(start|fail|log|[0-9]{1,3})$'}
      - name: rid
        description: Identifies the run, which separates overlapping runs and makes repeated pings harmless.
        in: query
        schema: {type: string, maxLength: 59, pattern: '^[A-Za-z0-9-]*$'}
      responses:
        '200':
          description: The ping is stored.
          content:
            text/plain:
              schema:
                type: string
                enum: [OK]
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
    post:
      operationId: pingSignalWithOutput
      x-needs: nothing
      tags: [executions]
      summary: Report the start or the end of a run. Without a `signal`, the run has succeeded. Needs no token.
      security:
      - {}
      parameters:
      - name: key
        in: path
        required: true
        schema: {type: string, minLength: 1}
      - name: signal
        description: '`start`: a run has started. `fail`: it has failed. A number from 0 to 255: it has ended with this exit code. `log`:
          only add the body to the output.'
        in: path
        required: true
        schema: {type: string, pattern: '^(start|fail|log|[0-9]{1,3})$'}
      - name: rid
        description: Identifies the run, which separates overlapping runs and makes repeated pings harmless.
        in: query
        schema: {type: string, maxLength: 59, pattern: '^[A-Za-z0-9-]*$'}
      requestBody:
        description: Output of the run. The last 100,000 bytes are kept.
        content:
          text/plain:
            schema: {type: string}
      responses:
        '200':
          description: The ping is stored.
          content:
            text/plain:
              schema:
                type: string
                enum: [OK]
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/raft/peers:
    get:
      operationId: peers
      x-needs: sign-in
      tags: [cluster]
      summary: The servers that elect the leader, as seen by this one. Sorted by name.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Peer'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/recent:
    get:
      operationId: recent
      x-needs: view
      tags: [executions]
      summary: The latest executions of several jobs, in a compact form.
      parameters:
      - name: job
        in: query
        schema:
          type: array
          items: {type: string}
          maxItems: 200
      - name: limit
        description: Runs of each job.
        in: query
        schema: {type: integer, minimum: 1, maximum: 50, default: 15}
      responses:
        '200':
          description: By job, newest first.
          content:
            application/json:
              schema:
                type: object
                additionalProperties:
                  type: array
                  items: {$ref: '#/components/schemas/Tick'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/recipients:
    get:
      operationId: recipientsOfJobs
      x-needs: view
      tags: [notifications]
      summary: Who is notified about each of several jobs, by job.
      parameters:
      - name: job
        in: query
        schema:
          type: array
          items: {type: string}
          maxItems: 200
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: {$ref: '#/components/schemas/Recipients'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/restore:
    post:
      operationId: restore
      x-needs: admin
      tags: [jobs]
      summary: Store the jobs of a backup with their counters, in any order, and name those that can't be stored.
      description: If no job can be stored, the response is an error.
      parameters:
      - name: atomic
        description: If one job can't be stored, store none, and respond with an error.
        in: query
        allowEmptyValue: true
        schema: {type: string}
      - name: warnings
        description: "Return `success create NAME (warning: \u2026)` for a job that lacks a channel, a secret or mail for its owner, or\
          \ whose command is cut where Dkron stopped reading it."
        in: query
        allowEmptyValue: true
        schema: {type: string}
      requestBody:
        description: What `GET /v1/jobs` returned. It can also be a file in the field `file` of a form (`multipart/form-data`).
        required: true
        content:
          application/json:
            schema:
              type: array
              items: {$ref: '#/components/schemas/JobDefinition'}
      responses:
        '200':
          description: 'A JSON string that contains a JSON list: `["success create NAME", "fail create NAME: REASON", ...]`.'
          content:
            application/json:
              schema: {type: string}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/retention:
    get:
      operationId: retention
      x-needs: view
      tags: [cluster]
      summary: How much the history keeps of each job, unless the job has limits of its own.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Retention'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/roles:
    get:
      operationId: roles
      x-needs: sign-in
      tags: [access]
      summary: List the roles. Administrators see all of them, and other callers see the built-in roles and their own.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Role'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/roles/{role}:
    delete:
      operationId: deleteRole
      x-needs: admin
      tags: [access]
      summary: Delete a role. This fails while a token has the role, or an approval names it. Returns the deleted role.
      parameters:
      - name: role
        in: path
        required: true
        schema: {type: string, pattern: '^[a-z0-9_-]{1,64}$'}
      - {$ref: '#/components/parameters/IfMatch'}
      - {$ref: '#/components/parameters/IfNoneMatch'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Role'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
    get:
      operationId: role
      x-needs: sign-in
      tags: [access]
      summary: Get a role.
      parameters:
      - name: role
        in: path
        required: true
        schema: {type: string, pattern: '^[a-z0-9_-]{1,64}$'}
      responses:
        '200':
          description: OK.
          headers:
            ETag:
              description: For `If-Match`. It is missing if nothing is stored under this name.
              schema: {type: string}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Role'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
    put:
      operationId: putRole
      x-needs: admin
      tags: [access]
      summary: Create or replace a role. The change applies immediately to everybody who has the role.
      parameters:
      - name: role
        in: path
        required: true
        schema: {type: string, pattern: '^[a-z0-9_-]{1,64}$'}
      - {$ref: '#/components/parameters/IfMatch'}
      - {$ref: '#/components/parameters/IfNoneMatch'}
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/RoleFields'}
      responses:
        '200':
          description: The role, as changed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Role'}
        '201':
          description: The new role.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Role'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/schedule/descriptions:
    get:
      operationId: describeSchedules
      x-needs: view
      tags: [schedules]
      summary: The schedules of several jobs in plain English.
      parameters:
      - name: job
        in: query
        schema:
          type: array
          items: {type: string}
          maxItems: 200
      responses:
        '200':
          description: By job. The text is empty if this server can't read the schedule. Unknown jobs are left out.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: {type: string}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/schedule/heatmap:
    get:
      operationId: heatmap
      x-needs: view
      tags: [schedules]
      summary: The number of fires in each minute, in total, by node tag and by job.
      parameters:
      - name: minutes
        in: query
        schema: {type: integer, minimum: 1, maximum: 1440, default: 60}
      - name: start
        description: 'The first minute. Default: the current one.'
        in: query
        schema: {type: string, format: date-time}
      - name: jobs
        description: Whether to name the jobs.
        in: query
        schema: {type: boolean, default: false}
      responses:
        '200':
          description: The number of fires per minute, without excluded ones.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Heatmap'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/schedule/preview:
    post:
      operationId: previewSchedule
      x-needs: sign-in
      tags: [schedules]
      summary: The next fires of any schedule, without creating a job.
      requestBody:
        description: The fields of a job that say when it fires.
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                timezone: {type: string, maxLength: 1000, nullable: true}
                schedule: {type: string, nullable: true}
                schedules:
                  type: array
                  items: {$ref: '#/components/schemas/ScheduleEntry'}
                  maxItems: 20
                  nullable: true
                spread: {type: string, nullable: true}
                calendars:
                  type: array
                  items: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$'}
                  maxItems: 20
                  nullable: true
                blackouts:
                  type: array
                  items: {$ref: '#/components/schemas/Blackout'}
                  maxItems: 20
                  nullable: true
                hash:
                  type: string
                  enum: [independent, dsari, null]
                  nullable: true
                  default: independent
                hash_id: {type: string, maxLength: 1000, nullable: true}
                starts_at: {type: string, format: date-time, nullable: true}
                expires_at: {type: string, format: date-time, nullable: true}
                name: {type: string, nullable: true, description: 'The job''s name, from which `H`, `R` and `~` are drawn.'}
                count: {type: integer, minimum: 1, maximum: 1000, nullable: true, default: 5}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Fires'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/search:
    get:
      operationId: searchJobs
      x-needs: view
      tags: [jobs]
      summary: Search for jobs, with the best matches first.
      description: It finds the same jobs as `GET /v1/jobs?search=`. First come the jobs whose name or display name equals the text, then
        the jobs where it begins with the text, then the jobs where it has all the words.
      parameters:
      - name: limit
        in: query
        schema: {type: integer, minimum: 1, maximum: 100, default: 10}
      - {$ref: '#/components/parameters/search'}
      responses:
        '200':
          description: OK.
          headers:
            X-Total-Count:
              description: How many jobs have the words.
              schema: {type: integer}
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Job'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/secrets:
    get:
      operationId: secrets
      x-needs: edit
      tags: [jobs]
      summary: The secrets that your roles cover, by name, without their values.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Secret'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/secrets/{secret}:
    delete:
      operationId: deleteSecret
      x-needs: edit
      tags: [jobs]
      summary: Delete a secret that no job uses. Returns the secret as it was.
      parameters:
      - name: secret
        in: path
        required: true
        schema: {type: string, pattern: '^[a-z0-9_-]{1,64}$'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Secret'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
    put:
      operationId: putSecret
      x-needs: edit
      tags: [jobs]
      summary: Create or change a secret.
      description: 'Jobs name it as `{secret: NAME}` in their environment. The value is encrypted in the store and can''t be read back.
        It is used from the next run on. Omitted fields stay as they are.'
      parameters:
      - name: secret
        in: path
        required: true
        schema: {type: string, pattern: '^[a-z0-9_-]{1,64}$'}
      - {$ref: '#/components/parameters/IfNoneMatch'}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                value: {type: string, maxLength: 20000, minLength: 1, nullable: true, description: A new secret needs it.}
                description: {type: string, maxLength: 1000, nullable: true}
              additionalProperties: false
      responses:
        '200':
          description: The secret, as changed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Secret'}
        '201':
          description: The new secret.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Secret'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/sessions:
    get:
      operationId: sessions
      x-needs: admin
      tags: [access]
      summary: List the active single sign-on sessions, newest first.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Session'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/sessions/{session}:
    delete:
      operationId: endSession
      x-needs: admin
      tags: [access]
      summary: End a session. Returns the ended session.
      parameters:
      - name: session
        in: path
        required: true
        schema: {type: string, minLength: 1}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Session'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/settings:
    get:
      operationId: settings
      x-needs: view-all
      tags: [cluster]
      summary: The settings of the whole cluster.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ClusterSettings'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
    put:
      operationId: putSettings
      x-needs: admin
      tags: [cluster]
      summary: Replace the settings of the whole cluster. They apply to all executions that start from now on.
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                env:
                  type: object
                  maxProperties: 100
                  additionalProperties: {type: string, maxLength: 1000}
                  nullable: true
                  description: The environment of every run. Variables of the job or the trigger override it. A variable that a job uses
                    can't be removed.
                timezone: {type: string, maxLength: 1000, nullable: true, description: 'The IANA name of the time zone of jobs that name
                    none, from the next second on. Without it, the zone stays. With it, `env` stays if it is left out.'}
      responses:
        '200':
          description: The settings, as changed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ClusterSettings'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/sign-in:
    get:
      operationId: signInOffer
      x-needs: nothing
      tags: [access]
      summary: List the ways to sign in to the dashboard. Needs no token.
      security:
      - {}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SignIn'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/sign-in/callback:
    get:
      operationId: finishSignIn
      x-needs: nothing
      tags: [access]
      summary: Start a session for a browser that returns from the identity provider. Needs no token.
      security:
      - {}
      parameters:
      - name: code
        in: query
        schema: {type: string}
      - name: state
        in: query
        schema: {type: string}
      responses:
        '302': {description: 'To the dashboard, or back to the provider to ask for a refresh token.'}
        '400':
          description: A page that says why nobody is signed in.
          content:
            text/html:
              schema: {type: string}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '502':
          description: A page that says that the identity provider does not answer.
          content:
            text/html:
              schema: {type: string}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/sign-in/ended:
    post:
      operationId: endedAtProvider
      x-needs: nothing
      tags: [access]
      summary: End the sessions of somebody who has signed out at the identity provider (OpenID Connect Back-Channel Logout). Returns
        how many sessions there were.
      security:
      - {}
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [logout_token]
              properties:
                logout_token: {type: string}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/EndedSessions'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/sign-in/start:
    get:
      operationId: startSignIn
      x-needs: nothing
      tags: [access]
      summary: Redirect a browser to the identity provider. Needs no token.
      security:
      - {}
      parameters:
      - name: page
        in: query
        schema: {type: string}
      responses:
        '302': {description: To the provider.}
        '400':
          description: A page that says why nobody is signed in.
          content:
            text/html:
              schema: {type: string}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '502':
          description: A page that says that the identity provider does not answer.
          content:
            text/html:
              schema: {type: string}
  /v1/sign-out:
    post:
      operationId: signOut
      x-needs: sign-in
      tags: [access]
      summary: Sign out, ending the caller's browser session.
      responses:
        '200':
          description: The identity provider's logout URL, or null if it has none.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SignedOut'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/silences:
    get:
      operationId: silences
      x-needs: view
      tags: [notifications]
      summary: The silences, maintenance windows and acknowledgements that are not over, the oldest first.
      parameters:
      - name: job
        description: Only those that name this job, its chain or its steps, also by a pattern.
        in: query
        schema: {type: string}
      responses:
        '200':
          description: The silences that concern jobs that the caller may see.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Silence'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
    post:
      operationId: createSilence
      x-needs: run
      tags: [notifications]
      summary: Hold back the messages for which every given condition holds. Runs and checks go on.
      description: 'The caller must be allowed to run every job that the silence can cover: all jobs, if it names none. When it ends,
        channels are notified of what is still broken. A team has at most 1,000 silences.'
      parameters:
      - {$ref: '#/components/parameters/IdempotencyKey'}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                jobs:
                  type: array
                  items: {type: string, maxLength: 1000, minLength: 1}
                  maxItems: 100
                  nullable: true
                  description: Names of jobs. `*` stands for any text.
                nodes:
                  type: array
                  items: {type: string, maxLength: 1000, minLength: 1}
                  maxItems: 100
                  nullable: true
                  description: 'Names of nodes: their alarms, and runs that failed only there.'
                channels:
                  type: array
                  items: {type: string, maxLength: 1000, minLength: 1}
                  maxItems: 100
                  nullable: true
                  description: Names of channels, or `owner`.
                for: {type: string, nullable: true, description: 'How long it lasts, such as 2h.'}
                until: {type: string, format: date-time, nullable: true, description: 'When it ends, instead of `for`.'}
                until_success: {type: boolean, nullable: true, description: 'Whether it ends when its job works again. By default it does
                    if it names exactly one job, has no windows, and that job is broken now or no end is given.'}
                windows:
                  type: array
                  items: {$ref: '#/components/schemas/Blackout'}
                  maxItems: 20
                  nullable: true
                  description: The times when it applies, for a maintenance window. Their default time zone is the cluster's.
                reason: {type: string, maxLength: 1000, nullable: true}
                name: {type: string, maxLength: 60, nullable: true, description: 'The caller''s name, to show instead of `api`. A server
                    that demands a sign-in ignores it.'}
              example:
                jobs: [db-*]
                for: 2h
                reason: The database moves
              additionalProperties: false
      responses:
        '201':
          description: Created.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Silence'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '410': {$ref: '#/components/responses/NoLongerThere'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '422': {$ref: '#/components/responses/KeyReused'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/silences/{silence}:
    delete:
      operationId: deleteSilence
      x-needs: run
      tags: [notifications]
      summary: End a silence. Channels are notified of what is still broken. Returns the silence as it was.
      parameters:
      - name: silence
        description: The silence's id.
        in: path
        required: true
        schema: {type: string, minLength: 1}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Silence'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/sources:
    get:
      operationId: sources
      x-needs: view-all
      tags: [jobs]
      summary: This server's job directory and its state. Returns a list with the directory, or an empty list.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Source'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/standby:
    get:
      operationId: standby
      x-needs: sign-in
      tags: [cluster]
      summary: Whether this cluster schedules or stands by for another one.
      description: A standby answers 409 to requests that start runs or change jobs, calendars, groups, settings or the pause.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Standby'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/standby/exchange:
    post:
      operationId: exchange
      x-needs: admin
      tags: [cluster]
      summary: Only for the leader of the other cluster of a pair. It copies the jobs with this, and says when it takes over. Returns
        the role of this cluster, and its records. Secrets are encrypted.
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {type: object}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/standby/follow:
    post:
      operationId: followOther
      x-needs: admin
      tags: [cluster]
      summary: Make this cluster stand by, and replace its jobs with those of the cluster at `standby-of`.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Standby'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/standby/promote:
    post:
      operationId: promote
      x-needs: admin
      tags: [cluster]
      summary: Make this cluster schedule, and the other one stand by. Waits up to 25 s for the takeover.
      parameters:
      - name: force
        description: Take over even if the other cluster answers but can't be stopped.
        in: query
        schema: {type: boolean}
      responses:
        '200':
          description: This cluster schedules, or is still `switching`.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Standby'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/stats:
    get:
      operationId: stats
      x-needs: view
      tags: [executions]
      summary: The number of successes and failures on each of the last days (UTC), oldest first.
      description: Callers who see only some jobs get the number of those that the history still has.
      parameters:
      - name: days
        description: More than 365 counts as 365, and an invalid number as 30.
        in: query
        schema: {type: integer, default: 30}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Stats'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/stats/jobs:
    get:
      operationId: jobStats
      x-needs: view
      tags: [executions]
      summary: The success rate and the durations of each job that has ended executions in the history, by name.
      parameters:
      - name: job
        description: Only this job.
        in: query
        schema: {type: string}
      - name: since
        description: Only runs due at this time or later.
        in: query
        schema: {type: string, format: date-time}
      - name: until
        description: Only runs due at this time or earlier.
        in: query
        schema: {type: string, format: date-time}
      - name: limit
        description: Only this many executions, the newest. 0 means all.
        in: query
        schema: {type: integer, minimum: 0, maximum: 9007199254740992, default: 0}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/JobStats'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/store:
    get:
      operationId: store
      x-needs: view-all
      tags: [cluster]
      summary: The kind of store, and the servers that keep an embedded one, as this server sees them.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ClusterStore'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/timeline:
    get:
      operationId: timeline
      x-needs: view
      tags: [schedules]
      summary: Past and upcoming runs as bars, in rows by job, node or concurrency group.
      description: Disabled jobs, shadows and jobs that run after others have no upcoming runs, and excluded fires are left out. Nodes
        are expected to stay as they are now. A response covers up to 50,000 executions, and 10,000 per row. Past runs appear at their
        scheduled time, so a backfill of older fires is not shown.
      parameters:
      - name: by
        in: query
        schema:
          type: string
          enum: [group, job, node]
          default: job
      - {$ref: '#/components/parameters/TimelineFrom'}
      - {$ref: '#/components/parameters/TimelineTo'}
      - {$ref: '#/components/parameters/TimelineCells'}
      - name: offset
        description: How many rows to skip.
        in: query
        schema: {type: integer, minimum: 0, maximum: 9007199254740992, default: 0}
      - name: limit
        in: query
        schema: {type: integer, minimum: 1, maximum: 100, default: 50}
      - {$ref: '#/components/parameters/search'}
      - {$ref: '#/components/parameters/group'}
      - {$ref: '#/components/parameters/TimelineJob'}
      - {$ref: '#/components/parameters/TimelineNode'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TimelinePage'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/timeline/overlaps:
    get:
      operationId: comingOverlaps
      x-needs: view
      tags: [schedules]
      summary: Where jobs will overlap if they take their usual time.
      description: The filters select jobs of which one must take part. Only jobs that the caller may see are considered.
      parameters:
      - {$ref: '#/components/parameters/TimelineFrom'}
      - {$ref: '#/components/parameters/TimelineTo'}
      - {$ref: '#/components/parameters/search'}
      - {$ref: '#/components/parameters/group'}
      - {$ref: '#/components/parameters/TimelineJob'}
      - {$ref: '#/components/parameters/TimelineNode'}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ComingOverlaps'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/timeline/preview:
    post:
      operationId: previewTimeline
      x-needs: view
      tags: [schedules]
      summary: Rewrite a job's schedule so that a fire moves, and show its fires and overlaps then. Writes nothing.
      parameters:
      - {$ref: '#/components/parameters/TimelineFrom'}
      - {$ref: '#/components/parameters/TimelineTo'}
      - {$ref: '#/components/parameters/TimelineCells'}
      requestBody:
        description: Either `fire` and `to`, or `schedule`.
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [job]
              properties:
                job: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$'}
                fire: {type: string, format: date-time, nullable: true, description: One of the job's fires.}
                to: {type: string, format: date-time, nullable: true, description: Its new time. The other fires of its schedule move
                    as far.}
                schedule: {type: string, nullable: true, description: Replaces the job's `schedule`.}
              additionalProperties: false
      responses:
        '200':
          description: The job with the new schedule.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TimelinePreview'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/tokens:
    get:
      operationId: tokens
      x-needs: admin
      tags: [access]
      summary: List the API tokens, sorted by name. Tokens from the token file are not included.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Token'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
    post:
      operationId: createToken
      x-needs: admin
      tags: [access]
      summary: Create an API token. The token is shown only in this response.
      description: Tokens begin with `dkron_`, and only their SHA-256 is stored. A server without authentication creates none.
      requestBody:
        content:
          application/json:
            schema:
              type: object
              required: [name, roles]
              properties:
                name: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$', description: The name under which the token's
                    changes are recorded.}
                roles:
                  type: array
                  items: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$'}
                  maxItems: 20
                  minItems: 1
                expires_at: {type: string, format: date-time, nullable: true, description: 'Default: never.'}
                expires_in: {type: string, nullable: true, description: 'Instead of `expires_at`, a duration such as `90d`.'}
              additionalProperties: false
      responses:
        '201':
          description: Created.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/NewToken'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/tokens/{token}:
    delete:
      operationId: revokeToken
      x-needs: admin
      tags: [access]
      summary: Revoke a token. Requests with it get status 401 from now on, and its signed links stop working.
      parameters:
      - name: token
        description: The token's name.
        in: path
        required: true
        schema: {type: string, pattern: '^[a-z0-9_-]{1,64}$'}
      responses:
        '200':
          description: The token as it was, with the links that have ended.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RevokedToken'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/trials:
    post:
      operationId: tryJob
      x-needs: edit
      tags: [jobs]
      summary: Run a job once on one or more of its nodes, without saving it. Your roles must allow you to save it.
      description: The job needs no schedule. The run has no retries, starts no dependents, notifies nobody, and is not counted. It is
        skipped if the job's `concurrency` or groups would make it wait, and killed after an hour. Its result is deleted 10 minutes after
        its end. Without `inputs_of`, it gets the newest results of its parents.
      parameters:
      - {$ref: '#/components/parameters/IdempotencyKey'}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              allOf:
              - {$ref: '#/components/schemas/JobDefinition'}
              - type: object
                properties:
                  with_jobs:
                    type: array
                    items: {$ref: '#/components/schemas/JobDefinition'}
                    maxItems: 250
                    description: Its unsaved chain, its parents, and theirs. They don't run, but a job without tags gets theirs.
                  values: {type: object, nullable: true, description: Values of the job's parameters.}
                  inputs_of: {type: string, nullable: true, description: The `run_id` of a run of the job. The trial gets its scheduled
                      time and its parents' results.}
                  nodes:
                    oneOf:
                    - type: string
                      enum: [all]
                    - type: array
                      minItems: 1
                      items: {type: string}
                    description: '`all` that the job''s tags pick, or the names of some, even drained ones. Default: one of them.'
      responses:
        '201':
          description: Created.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Trial'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '410': {$ref: '#/components/responses/NoLongerThere'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '422': {$ref: '#/components/responses/KeyReused'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/triggers:
    get:
      operationId: triggers
      x-needs: view
      tags: [jobs]
      summary: The triggers of all jobs whose runs have not started, the earliest first.
      parameters:
      - name: _start
        description: First trigger of the slice, counted from 0.
        in: query
        schema: {type: integer, minimum: 0, maximum: 9007199254740992}
      - name: _end
        description: The slice ends before this trigger.
        in: query
        schema: {type: integer, minimum: 0, maximum: 9007199254740992}
      responses:
        '200':
          description: OK.
          headers:
            X-Total-Count:
              description: The total number, regardless of `_start` and `_end`.
              required: true
              schema: {type: string}
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Trigger'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/unpause:
    post:
      operationId: unpause
      x-needs: admin
      tags: [cluster]
      summary: End the pause. Fires that were due during the pause are recorded as skipped.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Pause'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/untagged:
    get:
      operationId: untagged
      x-needs: view-all
      tags: [cluster]
      summary: The jobs without tags that need a choice when a cluster of one node grows, by name.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Untagged'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
    post:
      operationId: chooseForUntagged
      x-needs: admin
      tags: [cluster]
      summary: Choose where these jobs run. That ends the alarm `untagged`.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [run_on]
              properties:
                run_on:
                  type: string
                  enum: [one, stay, all]
                  description: '`one` gives each job the tag `dkron_server: true:1`, and `stay` the tag `node` with the first node''s
                    name. `all` changes no job, and lets each use all nodes.'
                jobs:
                  type: array
                  items: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$'}
                  nullable: true
                  description: With `one` or `stay`, change only these jobs. They may be any without tags.
              additionalProperties: false
      responses:
        '200':
          description: What was done. Repeat the request while `more` is true.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/UntaggedChoice'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/views:
    get:
      operationId: views
      x-needs: view
      tags: [cluster]
      summary: The dashboard's views that are saved for everybody, by name, except those that name a job you can't see.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/SavedView'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/views/{view}:
    delete:
      operationId: deleteView
      x-needs: edit-all
      tags: [cluster]
      summary: Delete a saved view. Returns the view as it was.
      parameters:
      - name: view
        description: Any visible characters except the slash, and spaces between them.
        in: path
        required: true
        schema: {type: string, minLength: 1, maxLength: 64}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SavedView'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
    put:
      operationId: putView
      x-needs: edit-all
      tags: [cluster]
      summary: Save a view of the dashboard for everybody, or change its address. There can be 50.
      parameters:
      - name: view
        description: Any visible characters except the slash, and spaces between them.
        in: path
        required: true
        schema: {type: string, minLength: 1, maxLength: 64}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [address]
              properties:
                address: {type: string, pattern: '^#/[!-~]*$', maxLength: 2000, description: 'What follows `/ui/`, such as `#/jobs?status=outage`.'}
      responses:
        '200':
          description: The view, as changed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SavedView'}
        '201':
          description: The new view.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SavedView'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '507': {$ref: '#/components/responses/Full'}
  /v1/whatif:
    post:
      operationId: whatIf
      x-needs: view
      tags: [jobs]
      summary: Show what a change to jobs, calendars or nodes would do to the runs of a period. Writes nothing.
      description: All changes apply together. The result only concerns jobs that the caller may see.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                jobs:
                  type: array
                  items: {$ref: '#/components/schemas/JobDefinition'}
                  nullable: true
                  description: New jobs and new versions.
                calendars:
                  type: object
                  maxProperties: 100
                  additionalProperties: {type: object}
                  nullable: true
                  description: New calendars and new versions, by name. As in `PUT /v1/calendars/{calendar}`.
                deleted_jobs:
                  type: array
                  items: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$'}
                  nullable: true
                deleted_calendars:
                  type: array
                  items: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$'}
                  nullable: true
                timezone: {type: string, maxLength: 1000, nullable: true, description: 'The zone of the jobs that have none, in place
                    of the servers''.'}
                away:
                  type: array
                  items:
                    type: object
                    required: [nodes]
                    properties:
                      nodes:
                        type: array
                        items: {type: string, maxLength: 1000}
                        maxItems: 1000
                        minItems: 1
                      from: {type: string, format: date-time, nullable: true}
                      to: {type: string, format: date-time, nullable: true}
                    additionalProperties: false
                  maxItems: 20
                  nullable: true
                  description: Nodes that are out of service. By default from the start of the period, and for good.
                from: {type: string, format: date-time, nullable: true, description: The default and the earliest is now.}
                to: {type: string, format: date-time, nullable: true, description: 'At most 366 days after `from`. By default 31 days
                    after it, or at the end of `away` if that is later.'}
                busiest: {type: integer, maximum: 100, minimum: 0, nullable: true, default: 3, description: How many of the busiest minutes
                    to return.}
              additionalProperties: false
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/WhatIf'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/whoami:
    get:
      operationId: whoami
      x-needs: sign-in
      tags: [cluster]
      summary: Who sent the request, and what their roles allow.
      parameters:
      - name: job
        description: The name of a job, which may be a deleted or a new one.
        in: query
        schema: {type: string}
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Caller'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  /v1/zones:
    get:
      operationId: listZones
      x-needs: view
      tags: [jobs]
      summary: The IANA time zones of all jobs that have one of their own, by job.
      responses:
        '200':
          description: OK.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: {type: string}
        '400': {$ref: '#/components/responses/BadRequest'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '421': {$ref: '#/components/responses/Misdirected'}
  # to here.

components:
  securitySchemes:
    token:
      type: http
      scheme: bearer
      description: A token of `--http-token-file`. Its scope is `read` or `write`.

  parameters:
    # Written by .ci/shapes.py: don't edit from here
    q:
      name: q
      description: Part of the name or of the display name.
      in: query
      schema: {type: string}
    search:
      name: search
      description: Words that must all be in the name, display name, command or URL, owner, tags or metadata, in any case.
      in: query
      schema: {type: string}
    status:
      name: status
      in: query
      schema:
        type: string
        enum: ['', untriggered, success, failed, partially_failed]
    disabled:
      name: disabled
      in: query
      schema: {$ref: '#/components/schemas/Switch'}
    shadow:
      name: shadow
      in: query
      schema: {$ref: '#/components/schemas/Switch'}
    counterpart:
      name: counterpart
      description: Jobs that have a counterpart in their old scheduler; or all others.
      in: query
      schema: {$ref: '#/components/schemas/Switch'}
    outage:
      name: outage
      description: Jobs that have failed, or did not run, and have not worked since; or all others.
      in: query
      schema: {$ref: '#/components/schemas/Switch'}
    flapping:
      name: flapping
      description: Jobs that keep failing and recovering, or all others.
      in: query
      schema: {$ref: '#/components/schemas/Switch'}
    running:
      name: running
      description: Jobs with a run in progress, or all others.
      in: query
      schema: {$ref: '#/components/schemas/Switch'}
    waiting:
      name: waiting
      description: Jobs with a run that waits for its turn or for a node, or all others.
      in: query
      schema: {$ref: '#/components/schemas/Switch'}
    owner:
      name: owner
      in: query
      schema: {type: string}
    group:
      name: group
      description: A concurrency group of the job.
      in: query
      schema: {type: string}
    TimelineFrom:
      name: from
      description: 'Default: six hours ago.'
      in: query
      schema: {type: string, format: date-time}
    TimelineTo:
      name: to
      description: 'From a minute to 32 days after `from`. Default: one day.'
      in: query
      schema: {type: string, format: date-time}
    TimelineCells:
      name: cells
      description: Into how many cells the period is divided. Short bars merge unless a whole cell lies between their starts.
      in: query
      schema: {type: integer, minimum: 10, maximum: 1000, default: 500}
    TimelineJob:
      name: job
      description: Only these jobs.
      in: query
      schema:
        type: array
        items: {type: string}
    TimelineNode:
      name: node
      description: Only this node, or the jobs that may run on it.
      in: query
      schema: {type: string}
    calendar:
      name: calendar
      description: A calendar that the job names.
      in: query
      schema: {type: string}
    tags:
      name: tags
      in: query
      style: deepObject
      explode: true
      schema:
        type: object
        additionalProperties: {type: string}
    metadata:
      name: metadata
      in: query
      style: deepObject
      explode: true
      schema:
        type: object
        additionalProperties: {type: string}
    Job:
      name: job
      description: The job's name, or the one that it had in dsari or another system (`hash_id`).
      in: path
      required: true
      schema: {type: string, minLength: 1}
    Node:
      name: node
      description: The node's name.
      in: path
      required: true
      schema: {type: string, minLength: 1}
    Run:
      name: run
      description: The run's `run_id`.
      in: path
      required: true
      schema: {$ref: '#/components/schemas/RunId'}
    RunId:
      name: run_id
      description: Only the executions of this run.
      in: query
      schema: {$ref: '#/components/schemas/RunId'}
    Execution:
      name: execution
      description: The execution's id, `{group}-{attempt}-{node}`, or its `external_id`.
      in: path
      required: true
      schema: {type: string, minLength: 1}
    IdempotencyKey:
      name: Idempotency-Key
      in: header
      description: 'A text of your choice, such as a UUID, with or without quotes. If you send the same request with the same key within
        24 hours, to any server, it has no second effect. The response then has the header `Idempotent-Replayed: true`, the first status,
        and the same run, backfill, link or silence. It shows them and the job as they are now, without warnings. A request that is refused
        or a dry run does not use up its key. Each caller and each signed link has its own keys, and keeps the newest 50,000. Routes that
        don''t list this header ignore it.'
      schema: {type: string, minLength: 1, maxLength: 255, pattern: '^[ -~]+$'}
    IfMatch:
      name: If-Match
      in: header
      description: The ETag that it had when you read it. If it has changed since, the response is 412.
      schema: {type: string}
    IfNoneMatch:
      name: If-None-Match
      in: header
      description: '`*`: only create it, and respond with 412 if it already exists.'
      schema: {type: string}
    RunOnCreate:
      name: runoncreate
      description: Run the job as soon as it is stored.
      in: query
      allowEmptyValue: true
      schema: {type: string}
    Take:
      name: take
      description: Detach the object from the directory on the servers that defines it.
      in: query
      allowEmptyValue: true
      schema: {type: string}
    ExitCode:
      name: exit_code
      description: One exit code or several, separated by commas. Pages of a search by this, `trigger`, `late` or `output` may hold fewer
        than `limit`, or none, before the last one, which has no `X-Next-Cursor`; there is no `X-Total-Count`.
      in: query
      style: form
      explode: false
      schema:
        type: array
        items: {type: integer, minimum: -99999999, maximum: 999999999}
    TriggerType:
      name: trigger
      description: One type of trigger or several, separated by commas.
      in: query
      style: form
      explode: false
      schema:
        type: array
        items: {type: string}
    OutputText:
      name: output
      description: A text that the stored output contains, without its colours and what a carriage return has overwritten. Case matters,
        unless you add `ignore_case`. Only output that the caller may see is searched.
      in: query
      schema: {type: string}
    IgnoreCase:
      name: ignore_case
      description: Find `output` in upper and lower case, in any alphabet.
      in: query
      allowEmptyValue: true
      schema: {$ref: '#/components/schemas/Switch'}
    JobTags:
      name: tags
      description: Only executions of jobs that have these tags, as in `tags[role]=web:1`.
      in: query
      style: deepObject
      explode: true
      schema:
        type: object
        additionalProperties: {type: string}
    Late:
      name: late
      description: Only first attempts of scheduled runs that started at least this long after they were due.
      in: query
      schema: {type: string, example: 5m}
    LastLine:
      name: last_line
      description: Include the last line of each output as `last_line`.
      in: query
      schema: {type: boolean, default: false}
    OutputSizeLimit:
      name: output_size_limit
      description: 'Keep only the last bytes of each output, cut at a character. Default: 256,000 bytes, but 10,000 in lists with a `limit`
        beyond 100. All outputs together get at most 64 MiB, in equal shares. The route `output` has all of it.'
      in: query
      schema: {type: integer, minimum: 0, maximum: 9007199254740992}
    OrderAscending:
      name: _order
      in: query
      schema:
        type: string
        enum: [ASC, DESC]
        default: ASC
    OrderDescending:
      name: _order
      in: query
      schema:
        type: string
        enum: [ASC, DESC]
        default: DESC
    # to here.

  responses:
    BadRequest:
      description: The body is not JSON, or a value is not allowed.
      content: &problem {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    NoLongerThere:
      description: The request with this `Idempotency-Key` has been carried out, but its job, backfill, link or silence no longer exists.
      content: *problem
    KeyReused:
      description: The `Idempotency-Key` was used for another method, URL or body.
      content: *problem
    Unauthorized:
      description: A token is needed.
      headers: {WWW-Authenticate: {required: true, schema: {type: string}}}
      content: *problem
    Forbidden:
      description: The caller's roles don't allow this, or the request comes from a page on another site. If a role limits what a job may be, `errors` names the fields.
      content: *problem
    NotFound:
      description: There is no such job, execution or node.
      content: *problem
    MethodNotAllowed:
      description: The path does not support this method.
      headers: {Allow: {required: true, schema: {type: string}}}
      content: *problem
    Conflict:
      description: The job has dependents, a shadow or external job was asked to run, a directory on the servers defines the job or concurrency group, the execution has already ended, or the cluster stands by.
      content: *problem
    PreconditionFailed:
      description: The job has changed since it was read, or already exists.
      content: *problem
    TooLarge:
      description: "The body is larger than 1 MiB (a backup: 64 MiB), or the job is too large to be stored."
      content: *problem
    Misdirected:
      description: The Host header does not name this node, or it only answers callers with a certificate.
      content: *problem
    Unavailable:
      description: |
        The store or the history is unavailable, or there is no leader. Nothing was written, unless `detail` says that it may
        have been.
      content: *problem
    Full:
      description: The store's disk is full; nothing was written.
      content: *problem

  schemas:
    Switch:
      type: string
      enum: ["true", "false", "1", "0", ""]

    Warnings:
      type: array
      description: Likely mistakes in the request or the job, each with the fix. Missing if there are none.
      items: {$ref: "#/components/schemas/FieldError"}

    CalendarDefinition:
      type: object
      properties:
        description: {type: string, nullable: true, maxLength: 1000}
        timezone: {type: string, nullable: true, maxLength: 1000, description: "The zone of its days. Empty: the job's zone."}
        all_jobs: {type: boolean, nullable: true, x-default: false}
        days:
          type: array
          nullable: true
          maxItems: 1000
          description: "`2026-12-24`, `2026-12-24..2027-01-02`, or `12-25` of every year."
          items: {type: string, maxLength: 64}
        holidays: {type: array, nullable: true, maxItems: 20, description: "As `DE` or `DE-BY`.", items: {type: string, maxLength: 64}}
        icalendar:
          type: string
          nullable: true
          maxLength: 10000000
          description: "The text of an iCalendar file. If it takes more than 95 kB, only the times and titles of its events are stored."
        blackouts: {type: array, nullable: true, maxItems: 20, items: {$ref: "#/components/schemas/Blackout"}}

    FinishedExecution:
      type: object
      description: |
        An execution from another system, with the fields that Dkron and dkronpy show. Other fields are ignored.
      properties:
        group: {type: integer, format: int64, minimum: 1, description: "When the run was due, in ns since 1970. Required without `run_id`."}
        run_id: {$ref: "#/components/schemas/RunId"}
        attempt: {type: integer, minimum: 1, x-default: 1}
        node_name: {type: string, maxLength: 1000}
        state:
          type: string
          nullable: true
          description: "Default: `success` or `failed`, depending on the field `success`, or `lost` if the execution has not finished."
          enum: [success, failed, timed_out, killed, lost, null]
        success: {type: boolean, x-default: false}
        started_at: {type: string, format: date-time, nullable: true}
        finished_at: {type: string, format: date-time, nullable: true}
        exit_code: {type: integer, nullable: true}
        error: {type: string}
        fire_time: {type: string, format: date-time, nullable: true, description: "When it was due. Default: the time of the `group`."}
        external_id: {type: string, maxLength: 1000, description: The id that the run has in the other system.}
        trigger: {type: string, enum: [schedule, manual, parent, backfill, create, file, link], x-default: schedule}
        trigger_type: {type: string, maxLength: 1000}
        trigger_description: {type: string, maxLength: 1000}
        trigger_data: {type: object, nullable: true, description: "At most 100,000 bytes of JSON."}
        env: {type: object, additionalProperties: {type: string}}
        return_data: {description: "Any JSON, at most 100,000 bytes."}
        output: {type: string, description: "At most 1 MiB. Send more in parts: repeat the execution with the next `output_offset`."}
        output_base64: {type: string, description: "In place of `output`, if that is not UTF-8."}
        output_offset: {type: integer, format: int64, minimum: 0, x-default: 0, description: Where this part of the output begins.}
        output_size: {type: integer, format: int64, minimum: 0, nullable: true, description: "The size of all parts, in bytes."}
        output_sha256: {type: string, description: The digest of all parts.}

    Event:
      type: object
      description: One server-sent event.
      required: [id, event, data]
      properties:
        id: {type: string}
        event: {type: string}
        data: {type: string, description: "JSON in one line."}

    # Written by .ci/shapes.py: don't edit from here
    Blackout:
      type: object
      properties:
        start: {type: string, format: date-time, nullable: true, description: When a one-off blackout begins.}
        end: {type: string, format: date-time, nullable: true, description: When jobs may run again. A date needs a time of day.}
        schedule: {type: string, nullable: true, description: When a recurring blackout begins.}
        duration: {type: string, nullable: true, description: How long a recurring blackout lasts., x-default: 0s}
        timezone: {type: string, maxLength: 1000, nullable: true, description: An IANA time zone. The default is the job's or calendar's
            zone.}
    Counterpart:
      type: object
      description: A job as its old scheduler has it.
      required: [scheduler, name, place, user, schedule, nodes]
      properties:
        scheduler:
          type: string
          enum: [cron, systemd, kubernetes, dkron, dsari]
        name: {type: string, description: 'Its name there. For cron, the command.'}
        place: {type: string, description: 'The crontab''s path, the CronJob''s namespace, Dkron''s URL, or dsari''s configuration directory.'}
        user: {type: string}
        schedule: {type: string}
        nodes:
          type: array
          items: {type: string}
          description: 'The nodes on whose machines the old scheduler runs. Empty: those with the job''s tags.'
    ScheduleEntry:
      type: object
      required: [schedule]
      properties:
        schedule: {type: string, minLength: 1, description: A schedule in any format.}
        timezone: {type: string, maxLength: 1000, nullable: true, description: An IANA time zone. The default is the job's zone.}
        env:
          type: object
          maxProperties: 100
          additionalProperties: {type: string, maxLength: 1000}
          nullable: true
          description: Environment variables for the runs of this schedule.
    JobFields:
      type: object
      properties:
        name: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$', description: 'The job''s unique name: up to 64 lower-case
            letters (of any alphabet), digits, `_` and `-`.'}
        displayname: {type: string, maxLength: 1000, nullable: true, description: A readable name for the dashboard.}
        timezone: {type: string, maxLength: 1000, nullable: true, description: 'The IANA time zone of the schedule, such as `Europe/Berlin`.
            The default is the cluster''s zone.'}
        schedule: {type: string, nullable: true, description: 'When the job runs: a cron expression such as `30 2 * * *`, an interval such
            as `@every 10s`, an RRULE, or `@manually`. It is required unless the job has `schedules`, has parents or is external.'}
        schedules:
          type: array
          items: {$ref: '#/components/schemas/ScheduleEntry'}
          maxItems: 20
          nullable: true
          description: Additional schedules. If several fire at the same instant, the job runs once with all their variables. If they give
            a variable different values, each of those gets a run of its own.
        spread: {type: string, nullable: true, description: Delays every fire by a fixed time of up to this duration. The delay is derived
            from the job's name., x-default: 0s}
        calendars:
          type: array
          items: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$'}
          maxItems: 20
          nullable: true
          description: Names of calendars that exclude fires, in addition to those that apply to all jobs.
        blackouts:
          type: array
          items: {$ref: '#/components/schemas/Blackout'}
          maxItems: 20
          nullable: true
          description: Periods when the job does not run. Each has a `start` and an `end`, or a `schedule` and a `duration`.
        hash:
          type: string
          enum: [independent, dsari, null]
          nullable: true
          description: How `H` in a schedule is derived from the job's name.
          x-default: independent
        hash_id: {type: string, maxLength: 1000, nullable: true, description: 'Replaces the name as the input for hashed schedules and `spread`.
            A rename sets it to the old name, so that the job keeps its times.'}
        owner: {type: string, maxLength: 1000, nullable: true, description: The person or team responsible for the job.}
        owner_email: {type: string, maxLength: 1000, nullable: true, description: The address that receives notifications for the channel
            `owner`.}
        disabled: {type: boolean, nullable: true, description: 'Turns the schedule off, and skips the fires that are waiting. You can still
            run the job manually.'}
        shadow: {type: boolean, nullable: true, description: 'Records when and where the job would run, but starts nothing and notifies
            nobody. Turning it on ends the job''s outage and backfill. If you omit this field, the stored value is kept.'}
        tags:
          type: object
          additionalProperties: {type: string, maxLength: 1000}
          maxProperties: 100
          nullable: true
          description: 'The tags that a node must have to run the job. `role: web` picks every node with the tag `role=web`, and `role:
            "web:2"` picks two of them. Without tags, the job runs on one node. If it has parents, it gets their tags with the count 1.'
        every_node: {type: boolean, nullable: true, description: 'Runs a job without tags on every node instead of one. If you omit this
            field, a job that runs on every node keeps doing so.'}
        same_node: {type: boolean, nullable: true, description: 'Runs the job on each node where its parent''s run has ended as required,
            and waits for one that is away. A run that you start by hand gets the node where the parent ran last. The job needs exactly
            one parent, or `on`.'}
        rollout:
          type: object
          properties:
            at_once:
              anyOf:
              - {type: integer, minimum: 1, nullable: true}
              - {type: string, pattern: '^(100|[1-9][0-9]?) ?%$'}
              description: A number of nodes, or a percentage of the run's nodes such as `25%`, which is rounded down to at least one.
              x-default: 1
            stop_after: {type: integer, maximum: 1000000, minimum: 1, nullable: true, description: 'The number of failed nodes after which
                those that still wait are skipped. By default, the rollout goes on.'}
          nullable: true
          description: 'Lets the nodes of a run take turns, in the order of their names. Runs that overlap share the slots. A run keeps
            the values that it began with. If you omit this field, the stored value is kept: `null` removes it.'
        metadata:
          type: object
          additionalProperties: {type: string, maxLength: 100000}
          maxProperties: 100
          nullable: true
          description: Your own labels, for filters and folders. The dashboard shows URLs as links.
        retries: {type: integer, maximum: 100, minimum: 0, nullable: true, description: How many times a failed or timed-out execution is
            retried. A run that succeeds on a retry is a success.}
        retry:
          type: object
          properties:
            initial: {type: string, nullable: true, description: The delay before the first retry., x-default: 1s}
            factor: {type: number, maximum: 100, minimum: 1, nullable: true, description: Each further delay is multiplied by this number.,
              x-default: 2.0}
            maximum: {type: string, nullable: true, description: 'The length at which delays stop growing. If `initial` is longer, every
                delay is `initial`.', x-default: 5m}
            'on':
              type: string
              enum: [same, any, null]
              nullable: true
              description: Where a retry runs.
              x-default: same
          nullable: true
          description: The backoff between attempts, and where retries run.
        parent_job: {type: string, maxLength: 1000, nullable: true, description: 'Runs the job after each success of the named job, as in
            Dkron. `depends_on` can name several parents.'}
        depends_on:
          type: object
          required: [parents]
          properties:
            parents:
              type: array
              items:
                oneOf:
                - {type: string, maxLength: 1000, minLength: 1}
                - type: object
                  required: [job]
                  properties:
                    job: {type: string, maxLength: 1000, minLength: 1, description: The parent's name.}
                    'on':
                      type: string
                      enum: [success, failure, completion, null]
                      nullable: true
                      description: How the parent's run must end.
                      x-default: success
              maxItems: 200
              minItems: 1
              description: The parent jobs, as names or objects. You can also write this list directly as `depends_on`.
            require:
              type: string
              enum: [all, any, null]
              nullable: true
              description: Whether the job waits for `all` parents, or runs after `any` of them.
              x-default: all
            window: {type: string, nullable: true, description: 'With `require: all`, how far apart the runs of parents without a common
                ancestor may end.', x-default: 1d}
            match:
              type: string
              enum: [oldest, newest, null]
              nullable: true
              description: 'With `require: all`, which waiting run is used if the parents have no common ancestor.'
              x-default: oldest
          nullable: true
          description: The parents whose runs start the job, instead of `parent_job` or a schedule.
        approval:
          type: object
          required: [role]
          properties:
            role: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$', description: The role whose holders may approve
                or reject a run. It must cover the job. Administrators always may.}
            timeout: {type: string, nullable: true, description: 'How long a run waits for an answer. After that, it is missed.', x-default: 1d}
          nullable: true
          description: 'Makes each run wait until a person approves it, whatever has started it. An edit that changes what would run ends
            such runs. If you omit this field, the stored value is kept: `null` removes it.'
        chain: {type: string, nullable: true, description: 'The chain of which the job is a step. `steps` in a file sets it. If you omit
            this field, the job keeps it, and also `first_step`, `on` and `undoes`.'}
        steps:
          type: array
          items: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$'}
          maxItems: 200
          nullable: true
          description: Makes the job a chain of these jobs. In a file, write the steps themselves. If you omit this field, a chain keeps
            its steps.
        first_step: {type: boolean, nullable: true, description: 'Whether the job begins its chain, and gets the data and files of the chain''s
            parents.'}
        undoes:
          type: array
          items: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$'}
          maxItems: 200
          nullable: true
          description: The earlier step, or several, whose work this one takes back. Once it has run, a rerun repeats them.
        'on':
          type: string
          enum: [success, failure, always, null]
          nullable: true
          description: 'When a step runs: after its parents'' `success`, after the `failure` of any earlier step, or `always`.'
          x-default: success
        nothing_to_do:
          anyOf:
          - {type: integer, nullable: true}
          - type: array
            items: {type: integer}
          description: The exit code, or several, with which the job says that it has found nothing to do. Such a run succeeds, but the
            jobs that follow its success don't run.
        processors:
          type: object
          additionalProperties:
            type: object
            additionalProperties: {type: string, maxLength: 100000}
            maxProperties: 100
          maxProperties: 100
          nullable: true
          description: 'What happens to the output of each execution: the options of `log`, `files`, `syslog`, `fluent`, `elasticsearch`,
            `email` and `slack`.'
        concurrency:
          type: string
          enum: [allow, forbid, queue_one, queue_newest, queue, cancel_other, replace, '', null]
          nullable: true
          description: What happens when a run is due while an earlier run is still active. An empty value means `allow`.
          x-default: allow
        executor: {type: string, maxLength: 1000, nullable: true, description: 'What runs the job: `shell`, `http` or another name from
            `dkron executor list`. With `external`, another scheduler runs the job and reports the results.'}
        executor_config:
          type: object
          additionalProperties: {type: string, maxLength: 100000}
          maxProperties: 100
          nullable: true
          description: The executor's options, which `dkron executor show NAME` lists. The API returns all values as strings.
        ephemeral: {type: boolean, nullable: true, description: 'Deletes the job and its delayed runs after its first success. The setting
            `retention-ephemeral` says how long its history stays. A job that has dependents or comes from a directory stays, but fires
            no more. A new one-time schedule always fires.'}
        starts_at: {type: string, format: date-time, nullable: true, description: The earliest time at which the schedule fires.}
        expires_at: {type: string, format: date-time, nullable: true, description: The latest time at which the schedule fires. A date needs
            a time of day.}
        catchup:
          type: object
          properties:
            window: {type: string, nullable: true, description: 'How late a fire may start before it is missed. Retries and queued runs
                only wait this long for a blackout to end. The default is half the time to the next fire, from 1 minute to 12 hours. One-time
                jobs get the 12 hours.'}
            policy:
              type: string
              enum: [all, latest, none, null]
              nullable: true
              description: Which late fires run. A delay of up to a second counts as on time.
              x-default: all
          nullable: true
          description: What happens to fires that could not start on time, for example because the cluster was down.
        queue_limit: {type: integer, maximum: 1000, minimum: 1, nullable: true, description: How many of the job's runs may wait at a time.
            Further runs are skipped., x-default: 100}
        concurrency_groups:
          type: array
          items: {type: string, pattern: '^[- A-Za-z0-9_+.:@]{1,64}$'}
          maxItems: 10
          nullable: true
          description: Limits shared with other jobs. A run waits for a slot in any one of these groups, and holds it until its last retry
            has ended. On each node, it also needs a slot in every group that counts for each node. The groups must exist.
        priority: {type: integer, maximum: 100, minimum: -100, nullable: true, description: 'Runs with the highest priority go first when
            they wait for a concurrency group, or when the cluster is behind.'}
        wait_for_target: {type: string, nullable: true, description: 'How long a run waits for a node with the job''s tags. With `0s`, it
            waits as long as `catchup` allows, and is skipped at once if no such node is expected back.', x-default: 0s}
        retention:
          type: object
          properties:
            count:
              anyOf:
              - {type: integer, maximum: 1000000000, minimum: 1, nullable: true}
              - type: string
                enum: [none]
              description: How many runs to keep.
            age: {type: string, nullable: true, description: How long to keep runs.}
            size: {type: string, nullable: true, description: 'How much output to keep, such as 500MB.'}
            failed_count:
              anyOf:
              - {type: integer, maximum: 1000000000, minimum: 1, nullable: true}
              - type: string
                enum: [none]
              description: How many failed runs to keep, however many runs have succeeded since. By default, as many as `count`.
            failed_age: {type: string, nullable: true, description: How long to keep failed runs.}
            output: {type: string, nullable: true, description: 'How much of the end of each output to keep, in addition to its beginning.'}
          nullable: true
          description: How much of the job's history is kept. Each limit defaults to the servers' setting, and can be `none`.
        notify: {$ref: '#/components/schemas/NotifyFields'}
        grace: {type: string, nullable: true, description: 'How late a run may start before that counts as a failure. For an external job:
            how late it may report.', x-default: 1m}
        expected: {type: string, nullable: true, description: 'How long a run may take before an alert is sent. With `0s`, the limit is
            derived from earlier runs.', x-default: 0s}
        parameters:
          type: array
          items:
            type: object
            required: [name]
            properties:
              name: {type: string, maxLength: 1000, pattern: '^[A-Za-z_][A-Za-z0-9_]*$', description: The name of the environment variable.}
              type:
                type: string
                enum: [string, integer, number, boolean, date, null]
                nullable: true
                description: The type against which values are checked when a run is triggered.
                x-default: string
              default: {description: 'The value if the run gets none. `""` makes a parameter of any type optional. `today` and `yesterday`
                  count from the run''s `SCHEDULE_DATE`. A default is required for runs after parents, and for schedules that set no value.'}
              choices:
                type: array
                items: {}
                maxItems: 100
                nullable: true
                description: The allowed values. By default, any value of the type is allowed.
              pattern: {type: string, maxLength: 1000, nullable: true, description: 'A regular expression, as in Go, that the whole value
                  must match.'}
              min: {description: The lowest allowed number or the earliest allowed date.}
              max: {description: The highest allowed number or the latest allowed date.}
              description: {type: string, maxLength: 1000, nullable: true, description: Help for the people who run the job.}
          maxItems: 100
          nullable: true
          description: Typed inputs that a trigger can set. Runs receive them as environment variables.
        notes: {type: string, maxLength: 20000, nullable: true, description: 'A runbook in Markdown, such as what to do when the job fails.
            The dashboard shows it.'}
        intended:
          type: array
          items: {type: string, maxLength: 1000}
          maxItems: 100
          nullable: true
          description: 'Turns warnings off: `no_node`, or the field that a warning names, such as `schedule`.'
        script: {type: string, nullable: true, description: 'Short for `executor_config.script`, which it replaces. With a script, `executor`
            defaults to `shell`.'}
    JobDefinition:
      type: object
      required: [name, executor]
      properties:
        name: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$', description: 'The job''s unique name: up to 64 lower-case
            letters (of any alphabet), digits, `_` and `-`.'}
        displayname: {type: string, maxLength: 1000, nullable: true, description: A readable name for the dashboard.}
        timezone: {type: string, maxLength: 1000, nullable: true, description: 'The IANA time zone of the schedule, such as `Europe/Berlin`.
            The default is the cluster''s zone.'}
        schedule: {type: string, nullable: true, description: 'When the job runs: a cron expression such as `30 2 * * *`, an interval such
            as `@every 10s`, an RRULE, or `@manually`. It is required unless the job has `schedules`, has parents or is external.'}
        schedules:
          type: array
          items: {$ref: '#/components/schemas/ScheduleEntry'}
          maxItems: 20
          nullable: true
          description: Additional schedules. If several fire at the same instant, the job runs once with all their variables. If they give
            a variable different values, each of those gets a run of its own.
        spread: {type: string, nullable: true, description: Delays every fire by a fixed time of up to this duration. The delay is derived
            from the job's name., x-default: 0s}
        calendars:
          type: array
          items: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$'}
          maxItems: 20
          nullable: true
          description: Names of calendars that exclude fires, in addition to those that apply to all jobs.
        blackouts:
          type: array
          items: {$ref: '#/components/schemas/Blackout'}
          maxItems: 20
          nullable: true
          description: Periods when the job does not run. Each has a `start` and an `end`, or a `schedule` and a `duration`.
        hash:
          type: string
          enum: [independent, dsari, null]
          nullable: true
          description: How `H` in a schedule is derived from the job's name.
          x-default: independent
        hash_id: {type: string, maxLength: 1000, nullable: true, description: 'Replaces the name as the input for hashed schedules and `spread`.
            A rename sets it to the old name, so that the job keeps its times.'}
        owner: {type: string, maxLength: 1000, nullable: true, description: The person or team responsible for the job.}
        owner_email: {type: string, maxLength: 1000, nullable: true, description: The address that receives notifications for the channel
            `owner`.}
        disabled: {type: boolean, nullable: true, description: 'Turns the schedule off, and skips the fires that are waiting. You can still
            run the job manually.'}
        shadow: {type: boolean, nullable: true, description: 'Records when and where the job would run, but starts nothing and notifies
            nobody. Turning it on ends the job''s outage and backfill. If you omit this field, the stored value is kept.'}
        tags:
          type: object
          additionalProperties: {type: string, maxLength: 1000}
          maxProperties: 100
          nullable: true
          description: 'The tags that a node must have to run the job. `role: web` picks every node with the tag `role=web`, and `role:
            "web:2"` picks two of them. Without tags, the job runs on one node. If it has parents, it gets their tags with the count 1.'
        every_node: {type: boolean, nullable: true, description: 'Runs a job without tags on every node instead of one. If you omit this
            field, a job that runs on every node keeps doing so.'}
        same_node: {type: boolean, nullable: true, description: 'Runs the job on each node where its parent''s run has ended as required,
            and waits for one that is away. A run that you start by hand gets the node where the parent ran last. The job needs exactly
            one parent, or `on`.'}
        rollout:
          type: object
          properties:
            at_once:
              anyOf:
              - {type: integer, minimum: 1, nullable: true}
              - {type: string, pattern: '^(100|[1-9][0-9]?) ?%$'}
              description: A number of nodes, or a percentage of the run's nodes such as `25%`, which is rounded down to at least one.
              x-default: 1
            stop_after: {type: integer, maximum: 1000000, minimum: 1, nullable: true, description: 'The number of failed nodes after which
                those that still wait are skipped. By default, the rollout goes on.'}
          nullable: true
          description: 'Lets the nodes of a run take turns, in the order of their names. Runs that overlap share the slots. A run keeps
            the values that it began with. If you omit this field, the stored value is kept: `null` removes it.'
        metadata:
          type: object
          additionalProperties: {type: string, maxLength: 100000}
          maxProperties: 100
          nullable: true
          description: Your own labels, for filters and folders. The dashboard shows URLs as links.
        retries: {type: integer, maximum: 100, minimum: 0, nullable: true, description: How many times a failed or timed-out execution is
            retried. A run that succeeds on a retry is a success.}
        retry:
          type: object
          properties:
            initial: {type: string, nullable: true, description: The delay before the first retry., x-default: 1s}
            factor: {type: number, maximum: 100, minimum: 1, nullable: true, description: Each further delay is multiplied by this number.,
              x-default: 2.0}
            maximum: {type: string, nullable: true, description: 'The length at which delays stop growing. If `initial` is longer, every
                delay is `initial`.', x-default: 5m}
            'on':
              type: string
              enum: [same, any, null]
              nullable: true
              description: Where a retry runs.
              x-default: same
          nullable: true
          description: The backoff between attempts, and where retries run.
        parent_job: {type: string, maxLength: 1000, nullable: true, description: 'Runs the job after each success of the named job, as in
            Dkron. `depends_on` can name several parents.'}
        depends_on:
          type: object
          required: [parents]
          properties:
            parents:
              type: array
              items:
                oneOf:
                - {type: string, maxLength: 1000, minLength: 1}
                - type: object
                  required: [job]
                  properties:
                    job: {type: string, maxLength: 1000, minLength: 1, description: The parent's name.}
                    'on':
                      type: string
                      enum: [success, failure, completion, null]
                      nullable: true
                      description: How the parent's run must end.
                      x-default: success
              maxItems: 200
              minItems: 1
              description: The parent jobs, as names or objects. You can also write this list directly as `depends_on`.
            require:
              type: string
              enum: [all, any, null]
              nullable: true
              description: Whether the job waits for `all` parents, or runs after `any` of them.
              x-default: all
            window: {type: string, nullable: true, description: 'With `require: all`, how far apart the runs of parents without a common
                ancestor may end.', x-default: 1d}
            match:
              type: string
              enum: [oldest, newest, null]
              nullable: true
              description: 'With `require: all`, which waiting run is used if the parents have no common ancestor.'
              x-default: oldest
          nullable: true
          description: The parents whose runs start the job, instead of `parent_job` or a schedule.
        approval:
          type: object
          required: [role]
          properties:
            role: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$', description: The role whose holders may approve
                or reject a run. It must cover the job. Administrators always may.}
            timeout: {type: string, nullable: true, description: 'How long a run waits for an answer. After that, it is missed.', x-default: 1d}
          nullable: true
          description: 'Makes each run wait until a person approves it, whatever has started it. An edit that changes what would run ends
            such runs. If you omit this field, the stored value is kept: `null` removes it.'
        chain: {type: string, nullable: true, description: 'The chain of which the job is a step. `steps` in a file sets it. If you omit
            this field, the job keeps it, and also `first_step`, `on` and `undoes`.'}
        steps:
          type: array
          items: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$'}
          maxItems: 200
          nullable: true
          description: Makes the job a chain of these jobs. In a file, write the steps themselves. If you omit this field, a chain keeps
            its steps.
        first_step: {type: boolean, nullable: true, description: 'Whether the job begins its chain, and gets the data and files of the chain''s
            parents.'}
        undoes:
          type: array
          items: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$'}
          maxItems: 200
          nullable: true
          description: The earlier step, or several, whose work this one takes back. Once it has run, a rerun repeats them.
        'on':
          type: string
          enum: [success, failure, always, null]
          nullable: true
          description: 'When a step runs: after its parents'' `success`, after the `failure` of any earlier step, or `always`.'
          x-default: success
        nothing_to_do:
          anyOf:
          - {type: integer, nullable: true}
          - type: array
            items: {type: integer}
          description: The exit code, or several, with which the job says that it has found nothing to do. Such a run succeeds, but the
            jobs that follow its success don't run.
        processors:
          type: object
          additionalProperties:
            type: object
            additionalProperties: {type: string, maxLength: 100000}
            maxProperties: 100
          maxProperties: 100
          nullable: true
          description: 'What happens to the output of each execution: the options of `log`, `files`, `syslog`, `fluent`, `elasticsearch`,
            `email` and `slack`.'
        concurrency:
          type: string
          enum: [allow, forbid, queue_one, queue_newest, queue, cancel_other, replace, '', null]
          nullable: true
          description: What happens when a run is due while an earlier run is still active. An empty value means `allow`.
          x-default: allow
        executor: {type: string, maxLength: 1000, nullable: true, description: 'What runs the job: `shell`, `http` or another name from
            `dkron executor list`. With `external`, another scheduler runs the job and reports the results.'}
        executor_config:
          type: object
          additionalProperties: {type: string, maxLength: 100000}
          maxProperties: 100
          nullable: true
          description: The executor's options, which `dkron executor show NAME` lists. The API returns all values as strings.
        ephemeral: {type: boolean, nullable: true, description: 'Deletes the job and its delayed runs after its first success. The setting
            `retention-ephemeral` says how long its history stays. A job that has dependents or comes from a directory stays, but fires
            no more. A new one-time schedule always fires.'}
        starts_at: {type: string, format: date-time, nullable: true, description: The earliest time at which the schedule fires.}
        expires_at: {type: string, format: date-time, nullable: true, description: The latest time at which the schedule fires. A date needs
            a time of day.}
        catchup:
          type: object
          properties:
            window: {type: string, nullable: true, description: 'How late a fire may start before it is missed. Retries and queued runs
                only wait this long for a blackout to end. The default is half the time to the next fire, from 1 minute to 12 hours. One-time
                jobs get the 12 hours.'}
            policy:
              type: string
              enum: [all, latest, none, null]
              nullable: true
              description: Which late fires run. A delay of up to a second counts as on time.
              x-default: all
          nullable: true
          description: What happens to fires that could not start on time, for example because the cluster was down.
        queue_limit: {type: integer, maximum: 1000, minimum: 1, nullable: true, description: How many of the job's runs may wait at a time.
            Further runs are skipped., x-default: 100}
        concurrency_groups:
          type: array
          items: {type: string, pattern: '^[- A-Za-z0-9_+.:@]{1,64}$'}
          maxItems: 10
          nullable: true
          description: Limits shared with other jobs. A run waits for a slot in any one of these groups, and holds it until its last retry
            has ended. On each node, it also needs a slot in every group that counts for each node. The groups must exist.
        priority: {type: integer, maximum: 100, minimum: -100, nullable: true, description: 'Runs with the highest priority go first when
            they wait for a concurrency group, or when the cluster is behind.'}
        wait_for_target: {type: string, nullable: true, description: 'How long a run waits for a node with the job''s tags. With `0s`, it
            waits as long as `catchup` allows, and is skipped at once if no such node is expected back.', x-default: 0s}
        retention:
          type: object
          properties:
            count:
              anyOf:
              - {type: integer, maximum: 1000000000, minimum: 1, nullable: true}
              - type: string
                enum: [none]
              description: How many runs to keep.
            age: {type: string, nullable: true, description: How long to keep runs.}
            size: {type: string, nullable: true, description: 'How much output to keep, such as 500MB.'}
            failed_count:
              anyOf:
              - {type: integer, maximum: 1000000000, minimum: 1, nullable: true}
              - type: string
                enum: [none]
              description: How many failed runs to keep, however many runs have succeeded since. By default, as many as `count`.
            failed_age: {type: string, nullable: true, description: How long to keep failed runs.}
            output: {type: string, nullable: true, description: 'How much of the end of each output to keep, in addition to its beginning.'}
          nullable: true
          description: How much of the job's history is kept. Each limit defaults to the servers' setting, and can be `none`.
        notify: {$ref: '#/components/schemas/NotifyFields'}
        grace: {type: string, nullable: true, description: 'How late a run may start before that counts as a failure. For an external job:
            how late it may report.', x-default: 1m}
        expected: {type: string, nullable: true, description: 'How long a run may take before an alert is sent. With `0s`, the limit is
            derived from earlier runs.', x-default: 0s}
        parameters:
          type: array
          items:
            type: object
            required: [name]
            properties:
              name: {type: string, maxLength: 1000, pattern: '^[A-Za-z_][A-Za-z0-9_]*$', description: The name of the environment variable.}
              type:
                type: string
                enum: [string, integer, number, boolean, date, null]
                nullable: true
                description: The type against which values are checked when a run is triggered.
                x-default: string
              default: {description: 'The value if the run gets none. `""` makes a parameter of any type optional. `today` and `yesterday`
                  count from the run''s `SCHEDULE_DATE`. A default is required for runs after parents, and for schedules that set no value.'}
              choices:
                type: array
                items: {}
                maxItems: 100
                nullable: true
                description: The allowed values. By default, any value of the type is allowed.
              pattern: {type: string, maxLength: 1000, nullable: true, description: 'A regular expression, as in Go, that the whole value
                  must match.'}
              min: {description: The lowest allowed number or the earliest allowed date.}
              max: {description: The highest allowed number or the latest allowed date.}
              description: {type: string, maxLength: 1000, nullable: true, description: Help for the people who run the job.}
          maxItems: 100
          nullable: true
          description: Typed inputs that a trigger can set. Runs receive them as environment variables.
        notes: {type: string, maxLength: 20000, nullable: true, description: 'A runbook in Markdown, such as what to do when the job fails.
            The dashboard shows it.'}
        intended:
          type: array
          items: {type: string, maxLength: 1000}
          maxItems: 100
          nullable: true
          description: 'Turns warnings off: `no_node`, or the field that a warning names, such as `schedule`.'
        script: {type: string, nullable: true, description: 'Short for `executor_config.script`, which it replaces. With a script, `executor`
            defaults to `shell`.'}
      example:
        name: job1
        schedule: '@every 10s'
        timezone: Europe/Berlin
        owner: Platform Team
        owner_email: platform@example.com
        disabled: false
        tags: {dkron_server: 'true:1'}
        concurrency: allow
        executor: shell
        executor_config: {command: date}
    Job:
      type: object
      description: A job with its state.
      required: [id, name, displayname, timezone, schedule, owner, owner_email, success_count, error_count, last_success, last_error, disabled,
        tags, metadata, retries, dependent_jobs, parent_job, processors, concurrency, executor, executor_config, status, check, next, ephemeral,
        starts_at, expires_at, depends_on, schedules, spread, calendars, blackouts, hash, hash_id, shadow, every_node, same_node, rollout,
        retry, approval, chain, steps, first_step, undoes, 'on', nothing_to_do, catchup, queue_limit, concurrency_groups, priority, wait_for_target,
        retention, notify, grace, expected, parameters, notes, intended, source, removed_from, created_at, updated_at, running, waiting,
        missed_count, last_missed, usual_seconds, flapping, silenced, taken_by, blocked_by, outage, applied_set, pruned, retired, unfinished_steps]
      properties:
        id: {type: string}
        name: {type: string}
        displayname: {type: string}
        timezone: {type: string}
        schedule: {type: string}
        owner: {type: string}
        owner_email: {type: string}
        success_count: {type: integer, format: int64}
        error_count: {type: integer, format: int64}
        last_success: {type: string, format: date-time, nullable: true}
        last_error: {type: string, format: date-time, nullable: true}
        disabled: {type: boolean}
        tags:
          type: object
          additionalProperties: {type: string}
          nullable: true
        metadata:
          type: object
          additionalProperties: {type: string}
          nullable: true
        retries: {type: integer}
        dependent_jobs:
          type: array
          items: {type: string}
          nullable: true
        parent_job: {type: string}
        processors:
          type: object
          additionalProperties:
            type: object
            additionalProperties: {type: string}
        concurrency:
          type: string
          enum: [allow, forbid, queue_one, queue_newest, queue, cancel_other, replace, '']
        executor: {type: string}
        executor_config:
          type: object
          additionalProperties: {type: string}
        status:
          type: string
          enum: ['', success, failed, partially_failed]
        check: {$ref: '#/components/schemas/Check'}
        next: {type: string, format: date-time, nullable: true}
        ephemeral: {type: boolean}
        starts_at: {type: string, format: date-time, nullable: true}
        expires_at: {type: string, format: date-time, nullable: true}
        depends_on: {$ref: '#/components/schemas/Dependency'}
        schedules:
          type: array
          items: {$ref: '#/components/schemas/ScheduleEntry'}
        spread: {type: string}
        calendars:
          type: array
          items: {type: string}
        blackouts:
          type: array
          items: {$ref: '#/components/schemas/Blackout'}
        hash:
          type: string
          enum: [independent, dsari]
        hash_id: {type: string}
        shadow: {type: boolean}
        every_node: {type: boolean, nullable: true}
        same_node: {type: boolean}
        rollout:
          type: object
          properties:
            at_once:
              anyOf:
              - {type: integer}
              - {type: string}
            stop_after: {type: integer, nullable: true}
          nullable: true
          required: [at_once, stop_after]
        retry:
          type: object
          properties:
            initial: {type: string}
            factor: {type: number}
            maximum: {type: string}
            'on':
              type: string
              enum: [same, any]
          required: [initial, factor, maximum, 'on']
        approval:
          type: object
          required: [role, timeout]
          properties:
            role: {type: string}
            timeout: {type: string}
          nullable: true
        chain: {type: string}
        steps:
          type: array
          items: {type: string}
        first_step: {type: boolean}
        undoes:
          type: array
          items: {type: string}
        'on':
          type: string
          enum: [success, failure, always]
        nothing_to_do:
          type: array
          items: {type: integer}
        catchup:
          type: object
          properties:
            window: {type: string, nullable: true}
            policy:
              type: string
              enum: [all, latest, none]
          required: [window, policy]
        queue_limit: {type: integer}
        concurrency_groups:
          type: array
          items: {type: string}
        priority: {type: integer}
        wait_for_target: {type: string}
        retention:
          type: object
          properties:
            count: {type: integer, nullable: true}
            age: {type: string, nullable: true}
            size: {type: string, nullable: true}
            failed_count: {type: integer, nullable: true}
            failed_age: {type: string, nullable: true}
            output: {type: string, nullable: true}
          required: [count, age, size, failed_count, failed_age, output]
        notify:
          type: object
          properties:
            to:
              type: array
              items: {type: string}
              nullable: true
            'on':
              type: array
              items:
                type: string
                enum: [failure, recovery, unusual]
            every: {type: string}
            after: {type: string}
            level:
              type: string
              enum: [normal, urgent]
            escalate:
              type: object
              properties:
                after: {type: string}
                to:
                  type: array
                  items: {type: string}
              nullable: true
              required: [after, to]
            output: {type: boolean}
          required: [to, 'on', every, after, level, escalate, output]
        grace: {type: string}
        expected: {type: string}
        parameters:
          type: array
          items:
            type: object
            required: [name, type, default, choices, pattern, min, max, description]
            properties:
              name: {type: string}
              type:
                type: string
                enum: [string, integer, number, boolean, date]
              default: {type: string, nullable: true}
              choices:
                type: array
                items: {type: string}
              pattern: {type: string}
              min: {type: string, nullable: true}
              max: {type: string, nullable: true}
              description: {type: string}
        notes: {type: string}
        intended:
          type: array
          items: {type: string}
        source: {type: string, description: The directory on the servers that defines the job; empty if there is none. Only its files can
            change the job.}
        removed_from: {type: string, description: The directory on the servers from which the job was removed; empty if there is none. The
            job has been disabled since `updated_at`.}
        created_at: {type: string, format: date-time, nullable: true}
        updated_at: {type: string, format: date-time, nullable: true}
        running: {type: integer, description: Executions that have not ended.}
        waiting: {type: integer, description: 'How many of the `running` executions wait for their turn, for a node or for their retry.'}
        missed_count: {type: integer, format: int64, description: 'Runs that should have started but could not: there was no node for them,
            or it was too late.'}
        last_missed: {type: string, format: date-time, nullable: true}
        usual_seconds: {type: number, nullable: true, description: The median duration of the last five successful runs. Null until there
            were five.}
        flapping: {type: boolean, description: Whether it keeps failing and recovering.}
        silenced: {type: boolean, description: Whether a silence or an acknowledgement holds back the job's notifications to all channels
            now.}
        taken_by: {type: string, description: Who has acknowledged the job's failure; empty if nobody has.}
        blocked_by:
          type: array
          items: {type: string}
          description: The broken ancestors that keep it from running.
        outage:
          type: object
          description: Null unless it is broken now.
          required: [problem, since, blocked]
          properties:
            problem:
              type: string
              enum: [failed, missed, late, long, unusual]
            since: {type: string, format: date-time}
            blocked: {type: boolean, description: 'Whether it only waits for a broken job above it, and so has no run.'}
          nullable: true
        applied_set: {type: string, description: 'The set that has applied the job, and may prune it; empty if there is none.'}
        pruned: {type: boolean, description: Whether it is disabled because its set was applied without it.}
        retired: {type: boolean, description: 'Whether this step or chain was removed, and only stays until the open runs that have it have
            ended.'}
        unfinished_steps:
          type: array
          items: {type: string}
          description: The steps of a chain that an apply has changed before it was stopped. Runs get the version before that.
    Dependency:
      type: object
      required: [parents, require, window, match]
      properties:
        parents:
          type: array
          items: {$ref: '#/components/schemas/DependencyParent'}
        require:
          type: string
          enum: [all, any]
        window: {type: string}
        match:
          type: string
          enum: [oldest, newest]
      nullable: true
    DependencyParent:
      type: object
      required: [job, 'on']
      properties:
        job: {type: string}
        'on':
          type: string
          enum: [success, failure, completion]
    NotifyFields:
      type: object
      properties:
        to:
          type: array
          items: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$'}
          maxItems: 20
          nullable: true
          description: Names of channels, or `owner` for mail to `owner_email`. An empty list notifies nobody. Without this field, the channels
            whose rules match the job are used, or else the default channels.
        'on':
          type: array
          items:
            type: string
            enum: [failure, recovery, unusual]
          maxItems: 3
          nullable: true
          description: The events that cause a notification.
          x-default: [failure, recovery]
        every: {type: string, nullable: true, description: How often to send a reminder while the job still fails. `0s` turns reminders
            off., x-default: 1d}
        after: {type: string, maxLength: 1000, nullable: true, description: 'How many runs in a row must fail before a notification is sent,
            such as `3`, or for how long the job must be failing, such as `20m`. By default, the first failure is reported.'}
        level:
          type: string
          enum: [normal, urgent, null]
          nullable: true
          description: Whether quiet hours and rate limits can delay the job's notifications.
          x-default: normal
        escalate: {$ref: '#/components/schemas/EscalationFields'}
        output: {type: boolean, nullable: true, description: 'Sends the output of every run that prints something to the mail recipients,
            like cron''s `MAILTO`.'}
      nullable: true
      description: Who is notified about the job, and of which events. A list of channels is short for `to`.
    EscalationFields:
      type: object
      properties:
        after: {type: string, nullable: true, description: How long to wait after the notification., x-default: 30m}
        to:
          type: array
          items: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$'}
          maxItems: 20
          nullable: true
          description: Names of channels, or `owner`.
      nullable: true
      description: Who is notified next if nobody acknowledges a failure.
    DockerOptions:
      type: object
      description: Runs a container on the node, by Docker or Podman.
      required: [image]
      properties:
        image: {type: string, x-type: text, description: 'The image, such as alpine:3.20.'}
        command: {type: string, x-type: command, description: 'The command and its arguments. Default: the image''s.'}
        shell: {type: string, x-type: boolean, description: 'Runs the command with the image''s /bin/sh instead of its entrypoint. Needed
            for pipes, > and &&. Write the command as text, not as a list.'}
        strict: {type: string, x-type: boolean, description: 'Stops the shell at the first command that fails, also in a pipe, and uses
            bash where there is one. A #! line turns it off. A new job is saved with true.'}
        entrypoint: {type: string, x-type: command, description: Replaces the image's entrypoint.}
        env: {type: string, x-type: map, description: Environment variables.}
        volumes: {type: string, x-type: list, description: 'Mounts as SOURCE:TARGET or SOURCE:TARGET:ro. The source is a path on the host,
            or the name of a volume.'}
        user: {type: string, x-type: text, description: 'The user or user:group to run as. Default: the image''s.'}
        working_dir: {type: string, x-type: text, description: 'The working directory. Default: the image''s.'}
        network: {type: string, x-type: text, description: 'A network''s name, host or none. Default: the engine''s.'}
        mem_limit: {type: string, x-type: size, description: The most memory that the container may use.}
        cpus: {type: string, x-type: number, description: 'How many CPUs the container may use, such as 0.5.'}
        pids_limit: {type: string, x-type: integer, description: How many processes the container may have.}
        pull_policy:
          type: string
          x-type: text
          enum: [missing, always, never]
          x-default: missing
          description: When to pull the image.
        registry_user: {type: string, x-type: text, description: 'The user for the image''s registry. Default: the agent user''s docker
            login.'}
        registry_password: {type: string, x-type: secret, description: 'The password or token for the registry. Write it as {secret: NAME}.'}
        name: {type: string, x-type: text, description: The container's name. The default begins with dkron-.}
        init: {type: string, x-type: boolean, description: 'Adds an init process that forwards signals. Without it, a shell ignores the
            stop signal.'}
        tty: {type: string, x-type: boolean, description: 'Gives the container a terminal, which keeps stdout and stderr in order.'}
        host: {type: string, x-type: text, description: 'The engine: unix://PATH or tcp://HOST:PORT. Default: the agent''s DOCKER_HOST,
            or the usual sockets.'}
        timeout: {type: string, x-type: duration, description: 'How long a run may take. Default: no limit.'}
        kill_grace: {type: string, x-type: duration, x-default: 10s, description: How long a run may take to end once it is stopped.}
        kill_on_shutdown: {type: string, x-type: boolean, description: Ends the run when its node's agent is stopped.}
    EcsOptions:
      type: object
      description: Runs a task in Amazon ECS, with the node's credentials.
      properties:
        taskdefName: {type: string, x-type: text, description: 'A task definition in ECS: FAMILY, FAMILY:REVISION or its ARN.'}
        taskdefBody: {type: string, x-type: text, description: 'A task definition in JSON or YAML, instead of taskdefName. It is registered
            only if it has changed.'}
        region: {type: string, x-type: text, description: 'The region. Default: the node''s.'}
        cluster: {type: string, x-type: text, x-default: default, description: The cluster's name or ARN.}
        service: {type: string, x-type: text, description: 'The container that gets overrides and the variables. Default: the first.'}
        overrides: {type: string, x-type: list, description: 'Replaces the container''s command: a list, or comma-separated words.'}
        shell: {type: string, x-type: boolean, description: 'Runs overrides with the image''s /bin/sh. Needed for pipes, > and &&. ECS can''t
            replace an entrypoint, so an entrypoint must execute its arguments.'}
        strict: {type: string, x-type: boolean, description: 'Stops the shell at the first command that fails, also in a pipe, and uses
            bash where there is one. A #! line turns it off. A new job is saved with true.'}
        env: {type: string, x-type: map, description: Environment variables.}
        fargate: {type: string, x-type: boolean, description: 'Runs the task on Fargate. Default: where the cluster puts it.'}
        subnet: {type: string, x-type: list, description: 'The subnets, for the network mode awsvpc.'}
        securityGroup: {type: string, x-type: list, description: 'The security groups in these subnets. Default: the VPC''s.'}
        assignPublicIp: {type: string, x-type: boolean, x-default: 'true', description: 'With fargate: whether the task gets a public address.'}
        logGroup: {type: string, x-type: text, description: The log group for those containers of taskdefBody that have no logConfiguration.}
        propagateTags:
          type: string
          x-type: text
          enum: [NONE, TASK_DEFINITION]
          x-default: NONE
          description: Whether the task gets the tags of its definition.
        enableExecuteCommand: {type: string, x-type: boolean, description: Allows ECS Exec in the task's containers.}
        maxAttempts: {type: string, x-type: integer, description: 'A time limit for the task, in units of 6 seconds. Default: only timeout
            applies.'}
        timeout: {type: string, x-type: duration, description: 'How long a run may take. Default: no limit.'}
        kill_grace: {type: string, x-type: duration, x-default: 10s, description: How long a run may take to end once it is stopped.}
        kill_on_shutdown: {type: string, x-type: boolean, description: Ends the run when its node's agent is stopped.}
    GcppubsubOptions:
      type: object
      description: Sends a message to a topic of Google Cloud Pub/Sub.
      required: [project, topic]
      properties:
        project: {type: string, x-type: text, description: The id of the project in Google Cloud.}
        topic: {type: string, x-type: text, description: The name of the topic.}
        data: {type: string, x-type: text, description: 'The message, in base64.'}
        attributes: {type: string, x-type: map, description: The attributes of the message.}
        orderingKey: {type: string, x-type: text, description: Messages with the same key are delivered in order.}
        credentials: {type: string, x-type: secret, description: 'A service account key in JSON. Default: the node''s, such as GOOGLE_APPLICATION_CREDENTIALS.'}
        timeout: {type: string, x-type: duration, x-default: 15s, description: How long Pub/Sub may take to confirm the message.}
        kill_grace: {type: string, x-type: duration, x-default: 10s, description: How long a run may take to end once it is stopped.}
        kill_on_shutdown: {type: string, x-type: boolean, description: Ends the run when its node's agent is stopped.}
    GrpcOptions:
      type: object
      description: Calls a method of a gRPC server, which must have the reflection service.
      required: [url]
      properties:
        url: {type: string, x-type: text, description: 'The server and the method: HOST:PORT/PACKAGE.SERVICE/METHOD.'}
        body: {type: string, x-type: text, description: 'The request, in JSON.'}
        headers: {type: string, x-type: list, description: 'Metadata as "name: value".'}
        expectCode: {type: string, x-type: integer, description: 'The status code that means success. Default: 0 (OK).'}
        expectBody: {type: string, x-type: text, description: 'A regular expression. The response, in JSON, must contain a match.'}
        tlsEnable: {type: string, x-type: boolean, description: Encrypts the connection.}
        tlsCertificateFile: {type: string, x-type: text, description: A PEM file with the client certificate.}
        tlsCertificateKeyFile: {type: string, x-type: text, description: A PEM file with the client's key.}
        tlsRootCAsFile: {type: string, x-type: text, description: A PEM file with the CAs to trust instead of the system's.}
        timeout: {type: string, x-type: duration, x-default: 30s, description: How long the call may take.}
        kill_grace: {type: string, x-type: duration, x-default: 10s, description: How long a run may take to end once it is stopped.}
        kill_on_shutdown: {type: string, x-type: boolean, description: Ends the run when its node's agent is stopped.}
    HttpOptions:
      type: object
      description: Sends a request and checks the response.
      required: [method, url]
      properties:
        method: {type: string, x-type: text, description: 'The method, such as GET or POST.'}
        url: {type: string, x-type: text, description: Where to send the request.}
        headers: {type: string, x-type: list, description: 'Headers, as a list of "Name: value" or as an object.'}
        body: {type: string, x-type: text, description: 'The body. An object or list is sent as JSON, by default as application/json.'}
        timeout: {type: string, x-type: duration, x-default: 30s, description: The time limit for the request and response.}
        expectCode: {type: string, x-type: list, description: 'Status codes that mean success, such as 200,201. Default: 2xx.'}
        expectBody: {type: string, x-type: text, description: A regular expression. The response's body must contain a match.}
        debug: {type: string, x-type: boolean, description: Writes the response's headers to the node's log.}
        tlsNoVerifyPeer: {type: string, x-type: boolean, description: Accepts any certificate.}
        tlsCertificateFile: {type: string, x-type: text, description: A PEM file with the client certificate.}
        tlsCertificateKeyFile: {type: string, x-type: text, description: A PEM file with the client's private key.}
        tlsRootCAsFile: {type: string, x-type: text, description: A PEM file with the CAs to trust instead of the system's.}
        tlsRootCAs: {type: string, x-type: text, description: 'The CAs to trust as PEM text, so that the nodes need no file.'}
        noProxy: {type: string, x-type: boolean, description: 'Connects directly, even if the agent''s environment names a proxy.'}
        signingSecret: {type: string, x-type: secret, description: Signs each call as Standard Webhooks specifies. A secret is whsec_ followed
            by 24 to 64 bytes in base64. Separate several secrets with spaces.}
        maxCallsPerHost: {type: string, x-type: integer, description: 'Limits each node''s concurrent calls to this host and port, among
            jobs with this option. Further calls wait in order, and their timeout starts when they are sent.'}
    KafkaOptions:
      type: object
      description: Sends a message to a topic of Kafka.
      required: [brokerAddress, topic]
      properties:
        brokerAddress: {type: string, x-type: list, description: 'Some brokers of the cluster, as HOST:PORT. The first that answers is used.'}
        topic: {type: string, x-type: text, description: The topic.}
        message: {type: string, x-type: text, description: The message.}
        key: {type: string, x-type: text, description: 'The message''s key. Messages with the same key go to the same partition, and so
            do those without one.'}
        headers: {type: string, x-type: map, description: The message's headers.}
        tlsEnable: {type: string, x-type: boolean, description: Encrypts the connection.}
        saslUsername: {type: string, x-type: text, description: The user.}
        saslPassword: {type: string, x-type: secret, description: The user's password.}
        saslMechanism:
          type: string
          x-type: text
          enum: [plain, sha256, sha512]
          x-default: sha512
          description: The SASL mechanism. plain sends the password, so use it with TLS.
        idempotent: {type: string, x-type: boolean, x-default: 'true', description: Prevents duplicates within a run. Turn it off if the
            broker refuses idempotent producers. Brokers before 2.8 require the IdempotentWrite permission.}
        debug: {type: string, x-type: boolean, description: Adds the log of the connection to the output.}
        tlsInsecureSkipVerify: {type: string, x-type: boolean, description: Accepts any certificate of a broker.}
        tlsCertificateFile: {type: string, x-type: text, description: A PEM file with the client certificate.}
        tlsCertificateKeyFile: {type: string, x-type: text, description: A PEM file with the client's key.}
        tlsRootCAsFile: {type: string, x-type: text, description: A PEM file with the CAs to trust instead of the system's.}
        timeout: {type: string, x-type: duration, x-default: 30s, description: How long it may take until the broker has confirmed the message.}
        kill_grace: {type: string, x-type: duration, x-default: 10s, description: How long a run may take to end once it is stopped.}
        kill_on_shutdown: {type: string, x-type: boolean, description: Ends the run when its node's agent is stopped.}
    KubernetesOptions:
      type: object
      description: Runs a Job in the Kubernetes cluster where the agent runs.
      properties:
        image: {type: string, x-type: text, description: 'The image, such as alpine:3.20. For more than one container, write a template
            instead.'}
        command: {type: string, x-type: command, description: 'The command and its arguments, which replace the image''s entrypoint.'}
        shell: {type: string, x-type: boolean, description: 'Runs the command with the image''s /bin/sh. Needed for pipes, > and &&.'}
        strict: {type: string, x-type: boolean, description: 'Stops the shell at the first command that fails, also in a pipe, and uses
            bash where there is one. A #! line turns it off. A new job is saved with true.'}
        env: {type: string, x-type: map, description: 'Environment variables, also for the containers of a template.'}
        mem_limit: {type: string, x-type: size, description: The most memory that the container may use.}
        cpus: {type: string, x-type: number, description: 'How many CPUs the container may use, such as 0.5.'}
        template: {type: string, x-type: text, description: 'A Job, a pod template or a pod''s spec, in YAML or JSON, instead of an image.'}
        template_file: {type: string, x-type: text, description: The path of a template on the node.}
        namespace: {type: string, x-type: text, description: 'Where the Job is created. Default: the template''s, else the agent''s.'}
        start_timeout: {type: string, x-type: duration, x-default: 10m, description: 'How long the pod may take to start: to find a node
            and pull its images.'}
        timeout: {type: string, x-type: duration, description: 'How long a run may take. Default: no limit.'}
        kill_grace: {type: string, x-type: duration, x-default: 10s, description: How long a run may take to end once it is stopped.}
        kill_on_shutdown: {type: string, x-type: boolean, description: Ends the run when its node's agent is stopped.}
    NatsOptions:
      type: object
      description: Sends a message to a subject of NATS.
      required: [url, subject]
      properties:
        url: {type: string, x-type: list, description: 'Servers, such as nats://HOST:4222 or tls://HOST:4222. The first that answers is
            used.'}
        subject: {type: string, x-type: text, description: The subject.}
        message: {type: string, x-type: text, description: The message.}
        headers: {type: string, x-type: map, description: The message's headers.}
        jetstream: {type: string, x-type: boolean, description: Succeeds only if a stream has stored the message.}
        userName: {type: string, x-type: text, description: The user.}
        password: {type: string, x-type: secret, description: The user's password.}
        debug: {type: string, x-type: boolean, description: Adds the log of the connection to the output.}
        tlsInsecureSkipVerify: {type: string, x-type: boolean, description: Accepts any certificate of a broker.}
        tlsCertificateFile: {type: string, x-type: text, description: A PEM file with the client certificate.}
        tlsCertificateKeyFile: {type: string, x-type: text, description: A PEM file with the client's key.}
        tlsRootCAsFile: {type: string, x-type: text, description: A PEM file with the CAs to trust instead of the system's.}
        timeout: {type: string, x-type: duration, x-default: 30s, description: How long it may take until the broker has confirmed the message.}
        kill_grace: {type: string, x-type: duration, x-default: 10s, description: How long a run may take to end once it is stopped.}
        kill_on_shutdown: {type: string, x-type: boolean, description: Ends the run when its node's agent is stopped.}
    RabbitmqOptions:
      type: object
      description: Sends a message to a queue or an exchange of RabbitMQ.
      required: [url, queue.name]
      properties:
        url: {type: string, x-type: text, description: "Servers, such as amqp://USER:PASSWORD@HOST:5672/VHOST or amqps://\u2026. The first\
            \ that answers is used."}
        userName: {type: string, x-type: text, description: 'The user, instead of the URL''s.'}
        password: {type: string, x-type: secret, description: 'The user''s password, instead of the URL''s.'}
        exchange: {type: string, x-type: text, description: 'The exchange. By default, the message goes straight to the queue.'}
        queue.name: {type: string, x-type: text, description: 'The queue; with an exchange, the routing key.'}
        queue.create: {type: string, x-type: boolean, description: Creates the queue if it doesn't exist.}
        queue.durable: {type: string, x-type: boolean, description: The created queue survives a restart of RabbitMQ.}
        queue.auto_delete: {type: string, x-type: boolean, description: The created queue is deleted after its last consumer.}
        queue.exclusive: {type: string, x-type: boolean, description: The created queue is deleted at the end of the run.}
        message.body: {type: string, x-type: text, description: The message.}
        message.base64Body: {type: string, x-type: text, description: 'The message in base64, instead of message.body.'}
        message.content_type: {type: string, x-type: text, x-default: text/plain, description: The message's content type.}
        message.delivery_mode:
          type: string
          x-type: text
          enum: ['0', '1', '2']
          x-default: '2'
          description: 2 survives a restart in a durable queue, 0 and 1 don't.
        message.messageId: {type: string, x-type: text, description: 'The message''s id. Default: random.'}
        message.headers: {type: string, x-type: map, description: The message's headers.}
        mandatory: {type: string, x-type: boolean, x-default: 'true', description: Whether the run fails if no queue gets the message.}
        debug: {type: string, x-type: boolean, description: Adds the log of the connection to the output.}
        tlsInsecureSkipVerify: {type: string, x-type: boolean, description: Accepts any certificate of a broker.}
        tlsCertificateFile: {type: string, x-type: text, description: A PEM file with the client certificate.}
        tlsCertificateKeyFile: {type: string, x-type: text, description: A PEM file with the client's key.}
        tlsRootCAsFile: {type: string, x-type: text, description: A PEM file with the CAs to trust instead of the system's.}
        timeout: {type: string, x-type: duration, x-default: 30s, description: How long it may take until the broker has confirmed the message.}
        kill_grace: {type: string, x-type: duration, x-default: 10s, description: How long a run may take to end once it is stopped.}
        kill_on_shutdown: {type: string, x-type: boolean, description: Ends the run when its node's agent is stopped.}
    ShellOptions:
      type: object
      description: Runs a command on the node.
      properties:
        command: {type: string, x-type: text, description: 'The command, as text or as a list of arguments. By default it runs without a
            shell. With a #! line, it runs as a script.'}
        script: {type: string, x-type: text, description: 'A script to run instead of a command. Without a #! line, a shell runs it.'}
        shell: {type: string, x-type: boolean, description: 'Runs the command with a shell. Needed for pipes, >, &&, ;, $HOME, * and several
            lines.'}
        strict: {type: string, x-type: boolean, description: 'Stops the shell at the first command that fails, also in a pipe, and uses
            bash where there is one. A #! line turns it off. A new job is saved with true.'}
        env: {type: string, x-type: map, description: 'Environment variables. A value may extend another: $PATH:/opt/bin.'}
        env_file: {type: string, x-type: text, description: 'A file on the node with NAME=VALUE lines, which is read at each start.'}
        cwd: {type: string, x-type: text, description: 'The working directory, which may begin with ~ or $HOME. Default: the user''s home,
            or / if that is missing or is the node''s data directory.'}
        su: {type: string, x-type: text, description: 'The user or user:group to run as. The agent must be allowed to change users.'}
        payload: {type: string, x-type: text, description: 'Standard input, in base64.'}
        timeout: {type: string, x-type: duration, description: 'How long a run may take. Then its process group gets TERM, and KILL after
            kill_grace.'}
        kill_grace: {type: string, x-type: duration, x-default: 10s, description: The time between TERM and KILL.}
        mem_limit: {type: string, x-type: size, description: The memory limit for all of the run's processes together. A run that exceeds
            it is killed.}
        files_limit: {type: string, x-type: size, x-default: 100MB, description: How much a run may leave in $RETURN_FILES_DIR. A run that
            leaves more fails.}
        cpu_limit: {type: string, x-type: number, description: 'How many CPUs the run may use, such as 0.5. Needs a cgroup.'}
        max_processes: {type: string, x-type: integer, description: The most processes and threads of a run. Needs a cgroup.}
        nice: {type: string, x-type: integer, description: 'The CPU priority, from -20 (highest) to 19 (lowest).'}
        ulimits: {type: string, x-type: map, description: 'Limits of each process, with the names and units of prlimit, such as nofile=1024:4096,core=unlimited.
            A value is SOFT:HARD, SOFT:, :HARD or one number for both.'}
        exit_codes:
          type: string
          x-type: text
          enum: [nagios]
          description: Set to nagios to treat the command as a Nagios check.
        clean_env: {type: string, x-type: boolean, description: Inherits nothing from the agent's environment.}
        run_dir: {type: string, x-type: boolean, description: Gives each run a directory of its own.}
        output_file: {type: string, x-type: boolean, description: Also writes the output to output.txt in the run's directory.}
        append_run: {type: string, x-type: boolean, description: Appends the job's name and the run's id to the command.}
        jenkins_env: {type: string, x-type: boolean, description: Sets the variables of a Jenkins build.}
        kill_on_shutdown: {type: string, x-type: boolean, description: Ends the run when its node's agent is stopped.}
    SqlOptions:
      type: object
      description: Runs a statement on PostgreSQL, MySQL, MariaDB or SQLite, and writes its rows.
      required: [url, statement]
      properties:
        url: {type: string, x-type: text, description: 'The database: sqlite:PATH, postgresql://USER@HOST:PORT/DATABASE or mysql://USER@HOST:PORT/DATABASE.'}
        statement: {type: string, x-type: text, description: 'One statement in SQL. Each {{var: NAME}} in it is a bound parameter.'}
        password: {type: string, x-type: secret, description: 'The password of the database''s user, as a secret.'}
        format:
          type: string
          x-type: text
          enum: [table, csv, json]
          x-default: table
          description: 'How rows are written. json: one object per line.'
        limit: {type: string, x-type: integer, x-default: '1000', description: How many rows are written at most. The statement still runs
            for all rows.}
        fail_if: {type: string, x-type: text, description: 'A condition that fails the run, such as `rows > 0` or `total < 100`. It compares
            the number of rows, or a column of any row, with a number, a time, ''text'' or null. The operators are =, !=, <, <=, > and >=.'}
        timeout: {type: string, x-type: duration, description: 'How long a run may take. Default: no limit.'}
        kill_grace: {type: string, x-type: duration, x-default: 10s, description: How long a run may take to end once it is stopped.}
        kill_on_shutdown: {type: string, x-type: boolean, description: Ends the run when its node's agent is stopped.}
    SshOptions:
      type: object
      description: Runs a command on a host that has no agent.
      required: [host, command]
      properties:
        host: {type: string, x-type: text, description: 'The host, as in user@host:port. Names from the agent user''s ~/.ssh/config work,
            too.'}
        command: {type: string, x-type: text, description: What to run there.}
        env: {type: string, x-type: map, description: Environment variables.}
        input: {type: string, x-type: text, description: The command's standard input.}
        key: {type: string, x-type: key, description: 'The private key: a file on the node, or a secret. Default: the agent user''s own
            keys.'}
        passphrase: {type: string, x-type: secret, description: 'The passphrase of the private key, as a secret.'}
        password: {type: string, x-type: secret, description: 'The password of the user there, as a secret.'}
        known_hosts: {type: string, x-type: text, description: 'The host''s public key, or a file on the node that has it. Default: the
            agent user''s ~/.ssh/known_hosts.'}
        shell: {type: string, x-type: boolean, x-default: 'true', description: 'Runs the command with the host''s /bin/sh. Turn it off for
            devices that have none, and for keys that allow only one command.'}
        strict: {type: string, x-type: boolean, description: 'Stops the shell at the first command that fails, also in a pipe, and uses
            bash where there is one. A #! line turns it off. A new job is saved with true.'}
        timeout: {type: string, x-type: duration, description: 'How long a run may take. Default: no limit.'}
        kill_grace: {type: string, x-type: duration, x-default: 10s, description: How long a run may take to end once it is stopped.}
        kill_on_shutdown: {type: string, x-type: boolean, description: Ends the run when its node's agent is stopped.}
    ChannelFields:
      type: object
      properties:
        description: {type: string, maxLength: 1000, nullable: true}
        mail:
          type: object
          properties:
            to:
              type: array
              items: {type: string, maxLength: 1000}
              maxItems: 50
              description: The receivers' addresses.
            host: {type: string, maxLength: 1000, nullable: true, description: 'The mail server. If empty, the servers'' `mail-host` setting
                applies.'}
            port: {type: integer, maximum: 65535, minimum: 0, nullable: true, description: The mail server's port. 0 means the usual port
                for the encryption.}
            encryption:
              type: string
              enum: [auto, starttls, tls, none, null]
              nullable: true
              description: '`auto` is STARTTLS if the server offers it, and TLS on port 465.'
              x-default: auto
            username: {type: string, maxLength: 1000, nullable: true}
            password: {type: string, maxLength: 1000, nullable: true, description: Secret.}
            sender: {type: string, maxLength: 1000, nullable: true, description: 'The sender''s address. If empty, the servers'' `mail-from`
                setting applies.'}
            oauth_url: {type: string, maxLength: 2000, nullable: true, description: 'An OAuth token endpoint. If set, `username` logs in
                with a token (XOAUTH2) instead of `password`.'}
            oauth_client_id: {type: string, maxLength: 1000, nullable: true}
            oauth_client_secret: {type: string, maxLength: 1000, nullable: true, description: Secret.}
            oauth_scope: {type: string, maxLength: 1000, nullable: true, description: 'The token''s scope. If empty, that of Microsoft 365
                applies.'}
          nullable: true
          required: [to]
        webhook:
          type: object
          properties:
            url: {type: string, maxLength: 2000, minLength: 1, description: 'Secret, because many services put a token into it.'}
            method: {type: string, maxLength: 1000, nullable: true, x-default: POST}
            headers:
              type: object
              additionalProperties: {type: string, maxLength: 1000}
              maxProperties: 100
              nullable: true
              description: Secret.
            body: {type: string, maxLength: 100000, nullable: true, description: 'A template for the body. If empty, the body is a JSON
                object with everything that the notification says.'}
          nullable: true
        apprise: {type: string, maxLength: 2000, nullable: true, description: 'The URL of a service, as Apprise writes it. Secret.'}
        notifier: {type: string, maxLength: 1000, nullable: true, description: The name of a notifier from a package that all servers have.}
        notifier_config:
          type: object
          additionalProperties: {type: string, maxLength: 100000}
          maxProperties: 100
          nullable: true
          description: The notifier's options. Some of them are secret.
        default: {type: boolean, nullable: true, description: 'Whether the channel is notified about the cluster, and about jobs that neither
            name channels nor match a rule.'}
        cluster: {type: boolean, nullable: true, description: 'Whether the channel is notified about the cluster, even if it isn''t a default
            channel.'}
        rules:
          type: array
          items:
            type: object
            properties:
              jobs:
                type: array
                items: {type: string, maxLength: 1000}
                maxItems: 100
                nullable: true
                description: Names of jobs. `*` stands for any text.
              tags:
                type: object
                additionalProperties: {type: string, maxLength: 1000}
                maxProperties: 100
                nullable: true
              metadata:
                type: object
                additionalProperties: {type: string, maxLength: 1000}
                maxProperties: 100
                nullable: true
              groups:
                type: array
                items: {type: string, pattern: '^[- A-Za-z0-9_+.:@]{1,64}$'}
                maxItems: 100
                nullable: true
                description: Concurrency groups, of which the job must name at least one.
              owner: {type: string, maxLength: 1000, nullable: true}
          maxItems: 50
          nullable: true
          description: 'The channel is notified about the jobs that any of these rules selects, unless they name their own channels. A rule
            has conditions that must all hold: `jobs` (names, with `*`), `tags`, `metadata`, `groups` or `owner`.'
        quiet:
          type: array
          items: {$ref: '#/components/schemas/Blackout'}
          maxItems: 20
          nullable: true
          description: Times when messages wait, unless they are urgent. They then arrive as one digest.
        limit: {type: integer, maximum: 10000, minimum: 1, nullable: true, description: The hourly limit of messages about the jobs of one
            owner. Each team counts separately. Further messages wait and then arrive as one. Urgent messages and cluster alarms are exempt.,
          x-default: 20}
        escalate:
          type: object
          properties:
            after: {type: string, nullable: true, description: How long to wait after the notification., x-default: 30m}
            to:
              type: array
              items: {type: string, maxLength: 64, minLength: 1, pattern: '^[a-z0-9_-]+$'}
              maxItems: 20
              nullable: true
              description: Names of channels, or `owner`.
          nullable: true
          description: Who is notified next if nobody acknowledges a job's failure.
        slack: {type: string, maxLength: 2000, nullable: true, description: The URL of an incoming webhook of Slack. Secret.}
        teams: {type: string, maxLength: 2000, nullable: true, description: The URL of a workflow's webhook in Microsoft Teams. Secret.}
        mattermost: {type: string, maxLength: 2000, nullable: true, description: The URL of an incoming webhook of Mattermost. Secret.}
        discord: {type: string, maxLength: 2000, nullable: true, description: The URL of a webhook of Discord. Secret.}
        ntfy:
          type: object
          properties:
            url: {type: string, maxLength: 2000, minLength: 1, description: 'The server and the topic. Secret, because whoever knows a topic
                can often read it.'}
            token: {type: string, maxLength: 1000, nullable: true, description: An access token. Secret.}
          nullable: true
        pagerduty:
          type: object
          properties:
            key: {type: string, maxLength: 1000, description: Secret.}
            server: {type: string, maxLength: 1000, nullable: true, description: The region (`us` or `eu`) or a URL. The default is `us`.}
          nullable: true
        opsgenie:
          type: object
          properties:
            key: {type: string, maxLength: 1000, description: Secret.}
            server: {type: string, maxLength: 1000, nullable: true, description: The region (`us` or `eu`) or a URL. The default is `us`.}
          nullable: true
        alertmanager: {type: string, maxLength: 2000, nullable: true, description: 'The URL of Prometheus''s Alertmanager. Secret, because
            it may contain a login.'}
        receives:
          type: string
          enum: [urgent, all, null]
          nullable: true
          description: The channel is notified about `urgent` or `all` jobs and alarms, even if the jobs have other channels. This covers
            all teams, so it is refused for a channel that belongs to a team.
        jsm:
          type: object
          properties:
            key: {type: string, maxLength: 1000, description: Secret.}
            server: {type: string, maxLength: 1000, nullable: true, description: 'A URL. The default is Atlassian''s URL, which is the same
                for all regions.'}
          nullable: true
    Channel:
      type: object
      description: Where notifications go, without its secrets.
      required: [name, type, target, description, mail, webhook, notifier, notifier_config, default, cluster, rules, quiet, limit, escalate,
        ntfy, pagerduty, opsgenie, receives, jsm, secrets, fault, unused, updated_at, updated_by]
      properties:
        name: {type: string}
        type:
          type: string
          enum: [mail, slack, teams, mattermost, discord, ntfy, pagerduty, jsm, opsgenie, alertmanager, webhook, apprise, notifier]
        target: {type: string, description: 'The receivers, the service or its host, the notifier, or the scheme of Apprise''s URL.'}
        description: {type: string}
        mail:
          type: object
          properties:
            to:
              type: array
              items: {type: string}
            host: {type: string}
            port: {type: integer}
            encryption:
              type: string
              enum: [auto, starttls, tls, none]
            username: {type: string}
            sender: {type: string}
            oauth_url: {type: string}
            oauth_client_id: {type: string}
            oauth_scope: {type: string}
          nullable: true
          required: [to, host, port, encryption, username, sender, oauth_url, oauth_client_id, oauth_scope]
        webhook:
          type: object
          properties:
            method: {type: string}
            body: {type: string}
          nullable: true
          required: [method, body]
        notifier: {type: string}
        notifier_config:
          type: object
          additionalProperties: {type: string}
        default: {type: boolean}
        cluster: {type: boolean}
        rules:
          type: array
          items:
            type: object
            properties:
              jobs:
                type: array
                items: {type: string}
              tags:
                type: object
                additionalProperties: {type: string}
              metadata:
                type: object
                additionalProperties: {type: string}
              groups:
                type: array
                items: {type: string}
              owner: {type: string}
            required: [jobs, tags, metadata, groups, owner]
        quiet:
          type: array
          items: {$ref: '#/components/schemas/Blackout'}
        limit: {type: integer}
        escalate:
          type: object
          properties:
            after: {type: string}
            to:
              type: array
              items: {type: string}
          nullable: true
          required: [after, to]
        ntfy:
          type: object
          properties: {}
          nullable: true
        pagerduty:
          type: object
          properties:
            server: {type: string}
          nullable: true
          required: [server]
        opsgenie:
          type: object
          properties:
            server: {type: string}
          nullable: true
          required: [server]
        receives:
          type: string
          enum: [urgent, all]
          nullable: true
        jsm:
          type: object
          properties:
            server: {type: string}
          nullable: true
          required: [server]
        secrets:
          type: array
          items: {type: string}
          description: The secret fields that are set.
        fault: {type: string, description: 'Why the channel can''t be used, and what to do; else empty.'}
        unused: {type: string, description: 'Why nothing is ever reported to it, and what to do; else empty, as it is for callers who don''t
            see all jobs.'}
        updated_at: {type: string, format: date-time, nullable: true}
        updated_by: {type: string}
    ChangedChannel:
      description: A channel after a write.
      allOf:
      - {$ref: '#/components/schemas/Channel'}
      - type: object
        required: [changed_secrets]
        properties:
          changed_secrets:
            type: array
            items: {type: string}
            description: The secrets that differ from the stored ones.
    RoleFields:
      type: object
      required: [level]
      properties:
        name: {type: string, nullable: true, description: 'If given, the name in the path.'}
        level:
          type: string
          enum: [viewer, runner, editor, admin]
        description: {type: string, maxLength: 1000, nullable: true}
        jobs:
          type: array
          items: {type: string, maxLength: 1000, minLength: 1}
          maxItems: 100
          nullable: true
          description: Patterns for job names, such as `team-a-*`. Secrets, channels and concurrency groups with matching names also belong
            to the role's team.
        owners:
          type: array
          items: {type: string, maxLength: 1000, minLength: 1}
          maxItems: 100
          nullable: true
          description: Patterns for the jobs' `owner`.
        metadata:
          type: object
          additionalProperties: {type: string, maxLength: 1000}
          maxProperties: 100
          nullable: true
          description: Patterns for values in the jobs' metadata.
        output: {type: boolean, nullable: true, description: 'Whether the role shows the output of runs. By default, all levels but `viewer`
            do.'}
        executors:
          type: array
          items: {type: string, maxLength: 1000, minLength: 1}
          maxItems: 100
          nullable: true
          description: The executors that an editor's jobs may use. By default, all are allowed.
        users:
          type: array
          items: {type: string, maxLength: 1000, minLength: 1}
          maxItems: 100
          nullable: true
          description: The Unix users that an editor's jobs may run as, with `su`. `USER:GROUP` also allows that group. An editor of only
            some jobs needs this field. `*` allows every user, including root and the agent's.
        tags:
          type: object
          additionalProperties: {type: string, maxLength: 1000}
          maxProperties: 100
          nullable: true
          description: Tags that an editor's jobs must have, so that they only run on certain nodes. Unless the role covers all jobs, it
            shows only those nodes and the servers.
        channels:
          type: array
          items: {type: string, maxLength: 1000, minLength: 1}
          maxItems: 100
          nullable: true
          description: The channels that the jobs may notify. The default is the team's own channels and the shared ones.
        concurrency_groups:
          type: array
          items: {type: string, maxLength: 1000, minLength: 1}
          maxItems: 100
          nullable: true
          description: The concurrency groups that the jobs may use. The default is the team's own groups and the shared ones.
        groups:
          type: array
          items: {type: string, maxLength: 1000, minLength: 1}
          maxItems: 100
          nullable: true
          description: The single sign-on groups whose members get this role. `user:NAME` matches one user, and `*` all users.
    Role:
      type: object
      description: What the holders of a role may do, and with which jobs.
      required: [name, level, description, jobs, owners, metadata, output, executors, users, tags, channels, concurrency_groups, groups,
        built_in, updated_at, updated_by]
      properties:
        name: {type: string}
        level:
          type: string
          enum: [viewer, runner, editor, admin]
        description: {type: string}
        jobs:
          type: array
          items: {type: string}
        owners:
          type: array
          items: {type: string}
        metadata:
          type: object
          additionalProperties: {type: string}
        output: {type: boolean, nullable: true}
        executors:
          type: array
          items: {type: string}
        users:
          type: array
          items: {type: string}
        tags:
          type: object
          additionalProperties: {type: string}
        channels:
          type: array
          items: {type: string}
        concurrency_groups:
          type: array
          items: {type: string}
        groups:
          type: array
          items: {type: string}
        built_in: {type: boolean, description: Whether the role always exists and can't be changed.}
        updated_at: {type: string, format: date-time, nullable: true}
        updated_by: {type: string}
    Calendar:
      type: object
      description: Times when jobs do not run.
      required: [name, description, timezone, all_jobs, days, holidays, holiday_days, icalendar, blackouts]
      properties:
        name: {type: string}
        description: {type: string}
        timezone: {type: string}
        all_jobs: {type: boolean}
        days:
          type: array
          items: {type: string}
        holidays:
          type: array
          items: {type: string}
        holiday_days:
          type: array
          items: {type: string}
          description: The dates of `holidays`, computed when the calendar is written, so that every server excludes the same days.
        icalendar: {type: string}
        blackouts:
          type: array
          items: {$ref: '#/components/schemas/Blackout'}
    ChangedCalendar:
      description: A calendar after a write.
      allOf:
      - {$ref: '#/components/schemas/Calendar'}
      - type: object
        properties:
          events:
            allOf:
            - {$ref: '#/components/schemas/CalendarEvents'}
            description: What its iCalendar file excludes, if it has one.
          warnings:
            type: array
            items: {$ref: '#/components/schemas/FieldError'}
            description: Why the calendar may exclude less than you expect.
    Act:
      type: object
      description: 'An event in the audit log: what somebody did or tried. `kind` and `name` identify the object.'
      required: [id, at, by, action, kind, name, run_id, execution, detail, from, allowed, count, changes, cut]
      properties:
        id: {type: string}
        at: {type: string, format: date-time}
        by: {type: string, description: 'A token''s name, `api` without tokens, a node or one of its directories, or a link. Empty if unknown.'}
        action: {$ref: '#/components/schemas/Action'}
        kind: {$ref: '#/components/schemas/ObjectKind'}
        name: {type: string, description: 'Runs, links, pings, backfills and the silences of one job have the name of their job. Other silences,
            the scheduling, the settings and the keyring have none.'}
        run_id: {type: string, description: The run that was started or ended; otherwise empty.}
        execution: {type: string, description: The execution that was ended; otherwise empty.}
        detail: {type: string, description: 'A few words: the changed fields, a pause''s reason, a trigger''s description, or the refused
            request.'}
        from: {type: string, description: The address that the request came from. Empty if a node acted by itself.}
        allowed: {type: boolean, description: False if the request was refused.}
        count: {type: integer, description: How often this was done in a row. Refusals and actions that change nothing in the store are
            counted for up to ten minutes.}
        changes:
          type: object
          additionalProperties: {$ref: '#/components/schemas/Difference'}
          description: The old and new values, by the paths of their fields, such as `tags.team`. Null stands for no value, and `***` for
            a secret. Empty if the caller may not read the object. Jobs only have them with `job_values`.
        cut: {type: boolean, description: 'Whether values were too large, so that they are shortened or left out.'}
    Action:
      type: string
      enum: [created, changed, enabled, disabled, deleted, renamed, restored, ran, ended, approved, rejected, cleared, paused, resumed,
        drained, undrained, used, tested, acknowledged, read, reported, imported, switched, left, drilled, signed-in, signed-out, refused]
    Alarm:
      type: object
      description: A fault of the cluster.
      required: [name, text, since, by, node]
      properties:
        name: {type: string}
        text: {type: string, description: What is wrong and what to do. Callers who see only some jobs get the first sentence.}
        since: {type: string, format: date-time}
        by: {type: string, description: The server that noticed it.}
        node: {type: string, description: 'The node that it is about, whose silences cover it. Empty if it is about none.'}
    Applied:
      type: object
      description: What `apply` did with a job, or would do.
      required: [kind, name, action, changes]
      properties:
        kind:
          type: string
          enum: [job]
        name: {type: string}
        action:
          type: string
          enum: [created, changed, renamed, pruned, deleted, unchanged, conflict, refused, failed]
          description: '`conflict`: someone else has changed the job in the meantime. `refused`: it can''t be written, for example because
            it comes from a directory. `failed`: the store is unavailable, so try again.'
        changes:
          type: array
          items: {$ref: '#/components/schemas/FieldChange'}
          description: The fields that differ, or those of a new job that are not the default.
        fires:
          type: object
          additionalProperties:
            type: array
            items: {$ref: '#/components/schemas/Fire'}
          description: The next fires of the `old` and the `new` schedule, if a dry run finds that it would change.
        problem: {type: string, description: Why the job was not written.}
        warnings:
          type: array
          items: {$ref: '#/components/schemas/FieldError'}
          description: Likely mistakes in the job, each with the fix.
        placement:
          allOf:
          - {$ref: '#/components/schemas/Placement'}
          description: Where the job runs, unless it is disabled or was not written.
        notes:
          type: array
          items: {type: string}
          description: What else changes, such as runs that end.
        ended_runs:
          type: array
          items: {type: string}
          description: The ids of the waiting runs that the change ends, because they need approval.
    Approval:
      type: object
      description: A run that waits for approval, and what it would run with.
      required: [job_name, run_id, role, may_answer, scheduled_time, expires_at, trigger, triggered_by, trigger_description, env, only,
        parents, earlier_steps]
      properties:
        job_name: {type: string}
        run_id: {$ref: '#/components/schemas/RunId'}
        role: {type: string, description: 'Its holders may answer, and so may administrators. If a step has got another role since its chain
            began, both are joined by `and`.'}
        may_answer: {type: boolean, description: Whether you may.}
        scheduled_time: {type: string, format: date-time}
        expires_at: {type: string, format: date-time, description: When the run is missed if nobody has answered.}
        trigger:
          type: string
          enum: [schedule, manual, parent, backfill, create, file, link]
        triggered_by: {type: string}
        trigger_description: {type: string}
        env:
          type: object
          additionalProperties: {type: string}
          description: Its parameters, and the variables of its trigger or schedule.
        only:
          type: object
          description: What narrows the job's tags for a run.
          required: [nodes, tags]
          properties:
            nodes:
              type: array
              items: {type: string}
              description: Empty if only `tags` do.
            tags:
              type: object
              additionalProperties: {type: string}
          nullable: true
        parents:
          type: array
          items: {$ref: '#/components/schemas/ApprovalParent'}
        earlier_steps:
          type: array
          items: {$ref: '#/components/schemas/ApprovalStep'}
          description: What the steps of its chain before the parents have returned.
    ApprovalParent:
      type: object
      description: What a parent's run hands on to a run that waits for approval.
      required: [job, run_id, status, parameters, return_data]
      properties:
        job: {type: string}
        run_id: {$ref: '#/components/schemas/RunId'}
        status: {type: string}
        parameters:
          type: object
          additionalProperties: {type: string}
          nullable: true
          description: Null if you may not see the parent's output.
        return_data:
          type: object
          additionalProperties: {}
          nullable: true
          description: The data of each node that has returned any. Null if you may not see the parent's output.
    ApprovalStep:
      type: object
      description: What an earlier step of the chain has returned.
      required: [job, return_data]
      properties:
        job: {type: string}
        return_data:
          type: object
          additionalProperties: {}
          nullable: true
          description: The data of each node that has returned any. Null if you may not see the step's output.
    Backfill:
      type: object
      description: A job's newest backfill and its progress.
      required: [job_name, from, to, policy, parallel, state, total, started, in_flight, asked_at, asked_by, ended_at, cancelled_at, cancelled_by]
      properties:
        job_name: {type: string}
        from: {type: string, format: date-time}
        to: {type: string, format: date-time}
        policy:
          type: string
          enum: [missing, failed, all]
        parallel: {type: integer, description: How many of its runs may be in flight at once.}
        state:
          type: string
          enum: [running, cancelling, cancelled, finished]
        total: {type: integer, description: Fires to run.}
        started: {type: integer, description: How many of them have been started.}
        in_flight: {type: integer, description: How many of their runs are in flight.}
        asked_at: {type: string, format: date-time, nullable: true}
        asked_by: {type: string}
        ended_at: {type: string, format: date-time, nullable: true}
        cancelled_at: {type: string, format: date-time, nullable: true}
        cancelled_by: {type: string}
        waiting_for:
          type: array
          items: {type: string}
          description: The dependent jobs whose runs for it are queued or in flight, if there are any. They hold up further fires.
    BackfillChoice:
      type: object
      description: The fires that a backfill runs, and those that it leaves out.
      required: [fires, left_out, backfill]
      properties:
        fires:
          type: array
          items: {type: string, format: date-time}
          description: Oldest first.
        left_out:
          type: object
          properties:
            succeeded: {type: integer}
            failed: {type: integer, description: 'It ran without success, and the backfill only wants fires that did not run.'}
            in_flight: {type: integer}
            excluded: {type: integer, description: A calendar or a blackout excludes its time.}
            unknown_outcome: {type: integer, description: 'It may have run between a backup and its restore, and the backfill only wants
                fires that did not run.'}
            undecided: {type: integer, description: The leader has not decided it yet.}
            forgotten: {type: integer, description: 'It was decided, but its record is no longer kept, so it may have run.'}
            shadow: {type: integer, description: 'The job was a shadow, so another scheduler may have run it.'}
          description: The number of fires in the range that are left out, by reason.
        backfill:
          type: object
          description: Null if there was nothing to run, or after a dry run.
          required: [job_name, from, to, policy, parallel, state, total, started, in_flight, asked_at, asked_by, ended_at, cancelled_at,
            cancelled_by]
          properties:
            job_name: {type: string}
            from: {type: string, format: date-time}
            to: {type: string, format: date-time}
            policy:
              type: string
              enum: [missing, failed, all]
            parallel: {type: integer, description: How many of its runs may be in flight at once.}
            state:
              type: string
              enum: [running, cancelling, cancelled, finished]
            total: {type: integer, description: Fires to run.}
            started: {type: integer, description: How many of them have been started.}
            in_flight: {type: integer, description: How many of their runs are in flight.}
            asked_at: {type: string, format: date-time, nullable: true}
            asked_by: {type: string}
            ended_at: {type: string, format: date-time, nullable: true}
            cancelled_at: {type: string, format: date-time, nullable: true}
            cancelled_by: {type: string}
            waiting_for:
              type: array
              items: {type: string}
              description: The dependent jobs whose runs for it are queued or in flight, if there are any. They hold up further fires.
          nullable: true
        warning: {type: string, description: 'Says which other jobs need a backfill too, if some dependent jobs can''t start without them.'}
    BrokenJob:
      type: object
      description: A job that does not work, with its newest bad run.
      required: [job, problem, since, count, node, detail, blocked, silence, flapping, urgent, blocks, external, last_line, owner, notes,
        created_at, updated_at, updated_by, may_run]
      properties:
        job: {type: string}
        problem:
          type: string
          enum: [failed, missed, late, long, unusual]
        since: {type: string, format: date-time}
        count: {type: integer, description: The number of runs that failed.}
        node: {type: string, description: 'The node that is away, if that is the reason.'}
        detail: {type: string}
        blocked: {type: boolean, description: 'Whether it only waits for a broken job above it, and so has no run.'}
        silence:
          type: object
          description: The active silence that covers the job for all channels, preferably an acknowledgement.
          required: [id, jobs, nodes, channels, until, until_success, windows, reason, taken, created_at, created_by, handed_over_by, active,
            active_until, next_window_at]
          properties:
            id: {type: string}
            jobs:
              type: array
              items: {type: string}
              description: Names of jobs. `*` stands for any text. Those that the caller may not see are left out.
            nodes:
              type: array
              items: {type: string}
              description: 'Names of nodes: their alarms, and runs that failed only there.'
            channels:
              type: array
              items: {type: string}
            until: {type: string, format: date-time, nullable: true, description: When it ends.}
            until_success: {type: boolean, description: Whether it ends when its job works again.}
            windows:
              type: array
              items: {$ref: '#/components/schemas/Blackout'}
              description: The times when it applies, if it is a maintenance window.
            reason: {type: string}
            taken: {type: boolean, description: Whether `created_by` has acknowledged the failure of its job.}
            created_at: {type: string, format: date-time}
            created_by: {type: string, description: 'Who made it. For a failure that was handed over: who has it.'}
            handed_over_by: {type: string, description: Who has passed the failure to `created_by`. Empty if nobody has.}
            active: {type: boolean, description: Whether it applies now.}
            active_until: {type: string, format: date-time, nullable: true, description: 'Until when it applies without a break. Null if
                it is not active, or if only a success ends it.'}
            next_window_at: {type: string, format: date-time, nullable: true}
          nullable: true
        flapping: {type: boolean, description: Whether the job keeps failing and recovering.}
        urgent: {type: boolean, description: Whether the job's `notify.level` is `urgent`.}
        blocks: {type: integer, description: How many jobs can't run because of it.}
        external: {type: boolean, description: Whether the job is external.}
        last_line: {type: string, description: 'The last line of the output of `run`, or the line with its error.'}
        run: {$ref: '#/components/schemas/RunInShort'}
        owner: {type: string, description: 'The job''s `owner`, or else its `owner_email`.'}
        notes: {type: string, description: 'The first line of the job''s notes that is no heading, as plain text of at most 200 characters.'}
        created_at: {type: string, format: date-time, nullable: true}
        updated_at: {type: string, format: date-time, nullable: true}
        updated_by: {type: string, description: 'Who changed the job last, or created it. Empty if that is not known.'}
        may_run: {type: boolean, description: 'Whether the caller may run the job, and so acknowledge or silence it.'}
    Buckets:
      type: object
      description: The number of executions with each result in each part of a period, which lasts `seconds`. The first one begins at `start`,
        perhaps before the period.
      required: [start, seconds, success, failed, killed, missed, skipped, late]
      properties:
        start: {type: string, format: date-time}
        seconds: {type: integer}
        success:
          type: array
          items: {type: integer}
        failed:
          type: array
          items: {type: integer}
        killed:
          type: array
          items: {type: integer}
        missed:
          type: array
          items: {type: integer}
        skipped:
          type: array
          items: {type: integer}
        late:
          type: array
          items: {type: number, nullable: true}
          description: The largest delay of a scheduled start, in seconds.
    Busiest:
      type: object
      description: The minutes with most runs, before and after the change. Of equal ones, the earliest come first.
      required: [to, before, after]
      properties:
        to: {type: string, format: date-time, description: 'Up to when minutes were counted. With very many different schedules, this is
            before the end of the period.'}
        before:
          type: array
          items: {$ref: '#/components/schemas/BusyMinute'}
        after:
          type: array
          items: {$ref: '#/components/schemas/BusyMinute'}
    BusyMinute:
      type: object
      description: The start of a minute, and how many runs of all jobs are due in it.
      required: [time, before, after]
      properties:
        time: {type: string, format: date-time}
        before: {type: integer}
        after: {type: integer}
    CalendarEvents:
      type: object
      description: The events of an iCalendar file.
      required: [count, next]
      properties:
        count: {type: integer, description: How many events exclude any time.}
        next:
          type: array
          items: {$ref: '#/components/schemas/ExcludedTime'}
          description: The events that begin next.
    Caller:
      type: object
      description: Who sent the request, and what the dashboard has to know about the server.
      required: [name, write, tokens, roles, allows, groups, session, via, expires_at, version, timezone, public_url]
      properties:
        name: {type: string}
        write: {type: boolean, description: Whether they may write any job.}
        tokens: {type: boolean, description: Whether the server demands a sign-in.}
        roles:
          type: array
          items: {type: object}
          description: The roles, as in `/v1/roles`.
        allows:
          type: array
          items:
            type: string
            enum: [view, output, run, edit, view-all, edit-all, admin]
          description: What the roles allow with the `job`; without one, with at least one job, with all jobs and with the cluster.
        groups:
          type: array
          items: {type: string}
          description: The groups that the identity provider names.
        session: {type: boolean, description: 'Whether the request has the cookie of a session, so that `POST /v1/sign-out` ends it.'}
        via:
          type: string
          enum: [nothing, token, token-file, provider, proxy]
          description: How the server knows who they are.
        expires_at: {type: string, format: date-time, nullable: true, description: When their token or session ends.}
        version: {type: string}
        timezone: {type: string, description: 'The cluster''s zone, in which jobs without a `timezone` run.'}
        public_url: {type: string, description: 'The setting `public-url`. Without it, messages have no links.'}
    Chain:
      type: object
      description: One run of a chain.
      required: [state, ended, steps, truncated, chains]
      properties:
        state:
          type: string
          enum: [running, waiting, success, failed, incomplete]
          description: '`waiting`: a step needs a run of a job outside this chain. `incomplete`: no step failed, but one is skipped, blocked
            or unknown. A later step that is disabled, a shadow or excluded by a calendar does not count.'
        ended: {type: boolean, description: 'Whether nothing more will run, unless somebody runs a step again.'}
        steps:
          type: array
          items: {$ref: '#/components/schemas/ChainStep'}
          description: Each step comes after its parents.
        truncated: {type: boolean, description: 'Whether steps or reruns may be missing, because there are too many steps or newer runs
            to search.'}
        chains:
          type: array
          items: {$ref: '#/components/schemas/ChainTry'}
          description: The chains whose steps these are. One that has not begun is also among the `steps`.
    ChainHistory:
      type: object
      description: A stored chain and its latest runs.
      required: [steps, runs, older]
      properties:
        steps:
          type: array
          items: {type: string}
        runs:
          type: array
          items: {$ref: '#/components/schemas/ChainOutcome'}
          description: The newest first.
        older: {type: string, format: date-time, nullable: true, description: The `until` for the runs before these; null if there are none.}
    ChainOutcome:
      type: object
      description: One run of a chain, including the reruns of its steps.
      required: [run_id, job_name, time, state, outcome, reason, error, started_at, finished_at, steps, needs_approval]
      properties:
        run_id:
          allOf:
          - {$ref: '#/components/schemas/RunId'}
          description: That of its first try.
        job_name: {type: string, description: 'The job that has this run: the chain, or its first step if the run is from before 0.7.0.'}
        time: {type: string, format: date-time, description: The time that it runs for.}
        state:
          type: string
          enum: [running, waiting, success, failed, incomplete]
        outcome:
          allOf:
          - {$ref: '#/components/schemas/State'}
          description: The state of the execution of its newest try. `reason` and `error` are from that, too.
        reason: {type: string}
        error: {type: string}
        started_at: {type: string, format: date-time, nullable: true}
        finished_at: {type: string, format: date-time, nullable: true}
        steps:
          type: object
          additionalProperties:
            type: string
            enum: [running, waiting, waiting_for_parent, failed, blocked, skipped, unknown, success, not_needed, added_later]
          description: Each step comes after its parents.
        needs_approval:
          type: array
          items: {type: string}
          description: The steps that wait for an approval, or the chain itself.
    ChainRun:
      type: object
      description: A run of a step.
      required: [run_id, state, started_at, finished_at, executions]
      properties:
        run_id: {$ref: '#/components/schemas/RunId'}
        state:
          type: string
          enum: [running, waiting, waiting_for_parent, failed, blocked, skipped, unknown, success, not_needed, added_later]
        started_at: {type: string, format: date-time, nullable: true}
        finished_at: {type: string, format: date-time, nullable: true}
        executions:
          type: array
          items: {$ref: '#/components/schemas/Execution'}
          description: Sorted by attempt and node. Their `output` is empty.
    ChainStep:
      type: object
      description: A job's part in one run of a chain.
      required: [job_name, chain, parents, state, detail, blocked_by, waiting_for, runs, earlier_runs]
      properties:
        job_name: {type: string}
        chain: {type: string, description: The chain in whose run it is a step; else empty.}
        parents:
          type: object
          additionalProperties:
            type: string
            enum: [success, failure, completion]
          description: The steps that it runs after, and how each must end.
        state:
          type: string
          enum: [running, waiting, waiting_for_parent, failed, blocked, skipped, unknown, success, not_needed, added_later]
          description: '`blocked`: an earlier step failed or was skipped. `not_needed`: its condition was not met, although nothing went
            wrong. `waiting_for_parent`: it needs a run of a job outside this chain. `unknown`: the history lacks its run.'
        detail: {type: string, description: 'Why it has not run, or has done nothing, in words; else empty.'}
        blocked_by:
          type: array
          items: {type: string}
          description: The failed or skipped steps that keep it from running.
        waiting_for:
          type: array
          items: {type: string}
          description: The parents whose runs it lacks.
        runs:
          type: array
          items: {$ref: '#/components/schemas/ChainRun'}
          description: 'The runs that count, the newest first. A job with `require: any` can have several.'
        earlier_runs:
          type: array
          items: {$ref: '#/components/schemas/ChainRun'}
          description: The runs that don't count, because this step or one before it ran again, and reruns that were skipped.
    ChainTry:
      type: object
      description: The run of a job that has `steps`.
      required: [job_name, runs]
      properties:
        job_name: {type: string}
        runs:
          type: array
          items: {$ref: '#/components/schemas/ChainRun'}
          description: Its tries, the one that counts first. Each has one execution, with the outcome.
    Change:
      type: object
      description: One change of a job's definition.
      required: [at, by, action, changes, job]
      properties:
        at: {type: string, format: date-time}
        by: {type: string}
        action:
          type: string
          enum: [created, changed, deleted]
        changes:
          type: object
          additionalProperties: {$ref: '#/components/schemas/Difference'}
          description: The fields that differ from the previous definition.
        job: {type: object, nullable: true, description: The definition after the change; null if the job was deleted.}
    Check:
      type: string
      enum: ['', ok, warning, unknown, critical]
      description: 'The result of a check (a job with `exit_codes: nagios`). For a job: the worst of its newest run.'
    ClusterSettings:
      type: object
      description: Settings of the whole cluster.
      required: [env, timezone, former_timezones, updated_at, updated_by]
      properties:
        env:
          type: object
          additionalProperties: {type: string}
          description: Variables in the environment of every run.
        timezone: {type: string, description: 'The time zone of jobs, calendars and quiet times that name none.'}
        former_timezones:
          type: array
          items: {$ref: '#/components/schemas/FormerZone'}
          description: Oldest first. They still apply to the past.
        updated_at: {type: string, format: date-time, nullable: true}
        updated_by: {type: string}
    ClusterStore:
      type: object
      description: The cluster's store, as this server sees it.
      required: [backend, members, tolerates, recoveries]
      properties:
        backend: {type: string}
        members:
          type: array
          items: {$ref: '#/components/schemas/StoreMember'}
          description: Empty for an outside store, and for a single server, which uses SQLite.
        tolerates: {type: integer, nullable: true, description: 'How many more of the `members` may fail. Null if there are none, and negative
            without a quorum. Members with a `problem` are not counted on.'}
        recoveries: {type: integer, description: How often the cluster was recovered or restored.}
    ComingOverlap:
      type: object
      description: 'Jobs that will overlap if they take their usual time: a `job` with itself, more runs than a `group` has slots, or jobs
        that are sure to share a `node` for a minute or more.'
      required: [kind, where, places, jobs, jobs_total, times, times_total, job, concurrency, free_at]
      properties:
        kind:
          type: string
          enum: [group, job, node]
        where:
          type: array
          items: {type: string}
          description: The job, the group, or up to 20 nodes.
        places: {type: integer}
        jobs:
          type: array
          items: {type: string}
          description: Up to 20.
        jobs_total: {type: integer}
        times:
          type: array
          items: {$ref: '#/components/schemas/TimelinePeriod'}
          description: The first 300.
        times_total: {type: integer}
        job: {type: string, description: The job whose fire begins the first of these times.}
        concurrency:
          type: string
          enum: [allow, forbid, queue_one, queue_newest, queue, cancel_other, replace]
          description: What that job does if it overlaps with itself.
        free_at: {type: string, format: date-time, description: When that fire would find a free slot.}
    ComingOverlaps:
      type: object
      description: The overlaps in the future part of a period. At least seven days are searched.
      required: [from, to, known_until, total, on_nodes, overlaps]
      properties:
        from: {type: string, format: date-time}
        to: {type: string, format: date-time}
        known_until: {type: string, format: date-time, nullable: true, description: 'If there are too many fires: the time from which overlaps
            may be missing.'}
        total: {type: integer}
        on_nodes: {type: integer, description: 'How many of these are on nodes, where no run waits or is skipped.'}
        overlaps:
          type: array
          items: {$ref: '#/components/schemas/ComingOverlap'}
          description: 'Up to 50: first those of jobs and groups, then those of nodes, each in the order of time.'
    CommandLine:
      type: object
      description: A command line of `dkron`.
      required: [environment, arguments]
      properties:
        environment:
          type: object
          additionalProperties: {type: string}
          description: Variables to set. They hold the cluster's key, because other users can read the arguments of a process.
        arguments:
          type: array
          items: {type: string}
          description: The words after `dkron`.
    ComparedMachine:
      type: object
      description: The comparison with one old scheduler.
      required: [node, counts, watched_until, timezone, absent, from_file, problem, least_delay_seconds, most_delay_seconds]
      properties:
        node: {type: string, description: Empty for a scheduler of many machines.}
        counts: {$ref: '#/components/schemas/ComparisonCounts'}
        watched_until: {type: string, format: date-time, nullable: true}
        timezone: {type: string, description: 'The old scheduler''s time zone, if it is known.'}
        absent: {type: boolean, description: Whether this scheduler doesn't have the job.}
        from_file: {type: boolean}
        problem: {type: string, description: Why its records can't be read.}
        least_delay_seconds: {type: number, nullable: true, description: How long after their fires here the old runs that agree have started.}
        most_delay_seconds: {type: number, nullable: true}
    Comparison:
      type: object
      description: Where the comparison of a job with its old scheduler stands.
      required: [job, status, summary, difference, notes, counts, agreed_seconds, since, watched_until, side, follows, counterpart, move]
      properties:
        job: {type: string}
        status:
          type: string
          enum: [differs, unwatched, no_counterpart, waiting, green]
          description: '`green`: the sides have agreed for long enough and on at least one fire, the job is unchanged there, and it works
            here. `unwatched`: the old scheduler''s records can''t be read.'
        summary: {type: string, description: The status in a sentence.}
        difference:
          type: object
          description: The difference that the summary is about.
          required: [at, kind, cause, node, offset_seconds, message]
          properties:
            at: {type: string, format: date-time, description: 'The time of the fire here, or of a run that only the old scheduler had.'}
            kind:
              type: string
              enum: [only_there, only_here, earlier, later, twice, missed, exit_code, output, definition, failure]
              description: '`earlier` and `later` say when the old scheduler ran it.'
            cause:
              type: string
              enum: [unknown, time_zone, clock_change, day, overlap, node_missing_here, node_missing_there, interval, spread, random_delay,
                calendar, pause, disabled_here, down_here, down_there, schedule, gone, still_active, environment, changed_there, cannot_start,
                fails_here]
              description: The likely cause.
            node: {type: string, description: 'The machine, if each has a scheduler of its own.'}
            offset_seconds: {type: number, nullable: true, description: How much later the old scheduler runs it; negative if earlier.}
            message: {type: string, description: 'What differs, why, and what to do.'}
          nullable: true
        notes:
          type: array
          items: {type: string}
          description: What is worth knowing, but is no difference.
        counts: {$ref: '#/components/schemas/ComparisonCounts'}
        agreed_seconds: {type: number, description: 'For how much of the time since the last difference, or the last edit of its timing,
            both sides have records.'}
        since: {type: string, format: date-time, nullable: true, description: When the comparison began.}
        watched_until: {type: string, format: date-time, nullable: true, description: 'Where the compared records end. While nothing happens,
            this is up to 15 minutes behind.'}
        side:
          type: string
          enum: [there, taking, here, giving_back]
          description: 'Who runs the job. `there`: it is a shadow.'
        follows:
          type: array
          items: {type: string}
          description: The job's parents. It has the status of the worst of them, and is cut over with them.
        counterpart:
          type: object
          description: A job as its old scheduler has it.
          required: [scheduler, name, place, user, schedule, nodes]
          properties:
            scheduler:
              type: string
              enum: [cron, systemd, kubernetes, dkron, dsari]
            name: {type: string, description: 'Its name there. For cron, the command.'}
            place: {type: string, description: 'The crontab''s path, the CronJob''s namespace, Dkron''s URL, or dsari''s configuration directory.'}
            user: {type: string}
            schedule: {type: string}
            nodes:
              type: array
              items: {type: string}
              description: 'The nodes on whose machines the old scheduler runs. Empty: those with the job''s tags.'
          nullable: true
        move:
          type: object
          description: The state of its migration; null without a counterpart.
          required: [job_name, scheduler, side, by_hand, fires_wait_since, waiting, failure, cut]
          properties:
            job_name: {type: string}
            scheduler:
              type: string
              enum: [cron, systemd, kubernetes, dkron, dsari]
            side:
              type: string
              enum: [there, taking, here, giving_back]
            by_hand: {type: boolean, description: Whether the cutover waits for a user.}
            fires_wait_since: {type: string, format: date-time, nullable: true, description: Since when its fires have been waiting for
                the end of the cutover.}
            waiting: {type: string, description: Why the cutover is not done yet.}
            failure: {type: string, description: Why the newest cutover was called off.}
            cut: {type: string, format: date-time, nullable: true, description: 'The time of the newest cutover. One side has run the fires
                up to this time, and the other runs the rest.'}
          nullable: true
    ComparisonCounts:
      type: object
      description: Counts of fires since the comparison began. If each machine has a scheduler, a fire counts for each.
      required: [both, only_there, only_here, earlier, later, once, twice, missed, results, exit_code, output]
      properties:
        both: {type: integer, description: 'On both sides, in time.'}
        only_there: {type: integer}
        only_here: {type: integer}
        earlier: {type: integer, description: Earlier there than here.}
        later: {type: integer}
        once: {type: integer, description: 'After a cutover: run by exactly one side.'}
        twice: {type: integer, description: 'After a cutover: run by both sides.'}
        missed: {type: integer, description: 'After a cutover: run by neither side.'}
        results: {type: integer, description: Runs whose exit code or output was compared.}
        exit_code: {type: integer, description: The compared runs whose exit codes differ.}
        output: {type: integer, description: The compared runs whose outputs differ.}
    ComparisonDetails:
      type: object
      description: A comparison with its machines and differences.
      required: [job, status, summary, difference, notes, counts, agreed_seconds, since, watched_until, side, follows, counterpart, move,
        machines, differences, outputs]
      properties:
        job: {type: string}
        status:
          type: string
          enum: [differs, unwatched, no_counterpart, waiting, green]
          description: '`green`: the sides have agreed for long enough and on at least one fire, the job is unchanged there, and it works
            here. `unwatched`: the old scheduler''s records can''t be read.'
        summary: {type: string, description: The status in a sentence.}
        difference:
          type: object
          description: The difference that the summary is about.
          required: [at, kind, cause, node, offset_seconds, message]
          properties:
            at: {type: string, format: date-time, description: 'The time of the fire here, or of a run that only the old scheduler had.'}
            kind:
              type: string
              enum: [only_there, only_here, earlier, later, twice, missed, exit_code, output, definition, failure]
              description: '`earlier` and `later` say when the old scheduler ran it.'
            cause:
              type: string
              enum: [unknown, time_zone, clock_change, day, overlap, node_missing_here, node_missing_there, interval, spread, random_delay,
                calendar, pause, disabled_here, down_here, down_there, schedule, gone, still_active, environment, changed_there, cannot_start,
                fails_here]
              description: The likely cause.
            node: {type: string, description: 'The machine, if each has a scheduler of its own.'}
            offset_seconds: {type: number, nullable: true, description: How much later the old scheduler runs it; negative if earlier.}
            message: {type: string, description: 'What differs, why, and what to do.'}
          nullable: true
        notes:
          type: array
          items: {type: string}
          description: What is worth knowing, but is no difference.
        counts: {$ref: '#/components/schemas/ComparisonCounts'}
        agreed_seconds: {type: number, description: 'For how much of the time since the last difference, or the last edit of its timing,
            both sides have records.'}
        since: {type: string, format: date-time, nullable: true, description: When the comparison began.}
        watched_until: {type: string, format: date-time, nullable: true, description: 'Where the compared records end. While nothing happens,
            this is up to 15 minutes behind.'}
        side:
          type: string
          enum: [there, taking, here, giving_back]
          description: 'Who runs the job. `there`: it is a shadow.'
        follows:
          type: array
          items: {type: string}
          description: The job's parents. It has the status of the worst of them, and is cut over with them.
        counterpart:
          type: object
          description: A job as its old scheduler has it.
          required: [scheduler, name, place, user, schedule, nodes]
          properties:
            scheduler:
              type: string
              enum: [cron, systemd, kubernetes, dkron, dsari]
            name: {type: string, description: 'Its name there. For cron, the command.'}
            place: {type: string, description: 'The crontab''s path, the CronJob''s namespace, Dkron''s URL, or dsari''s configuration directory.'}
            user: {type: string}
            schedule: {type: string}
            nodes:
              type: array
              items: {type: string}
              description: 'The nodes on whose machines the old scheduler runs. Empty: those with the job''s tags.'
          nullable: true
        move:
          type: object
          description: The state of its migration; null without a counterpart.
          required: [job_name, scheduler, side, by_hand, fires_wait_since, waiting, failure, cut]
          properties:
            job_name: {type: string}
            scheduler:
              type: string
              enum: [cron, systemd, kubernetes, dkron, dsari]
            side:
              type: string
              enum: [there, taking, here, giving_back]
            by_hand: {type: boolean, description: Whether the cutover waits for a user.}
            fires_wait_since: {type: string, format: date-time, nullable: true, description: Since when its fires have been waiting for
                the end of the cutover.}
            waiting: {type: string, description: Why the cutover is not done yet.}
            failure: {type: string, description: Why the newest cutover was called off.}
            cut: {type: string, format: date-time, nullable: true, description: 'The time of the newest cutover. One side has run the fires
                up to this time, and the other runs the rest.'}
          nullable: true
        machines:
          type: array
          items: {$ref: '#/components/schemas/ComparedMachine'}
        differences:
          type: array
          items: {$ref: '#/components/schemas/Mismatch'}
          description: The newest differences, newest first.
        outputs:
          type: object
          description: The newest outputs that differed; null if your roles don't show output.
          required: [at, there, here]
          properties:
            at: {type: string, format: date-time}
            there: {type: string}
            here: {type: string}
          nullable: true
    ConcurrencyGroup:
      type: object
      description: A concurrency group. Its lists only have the runs of jobs that your roles show.
      required: [name, max, per_node, description, defined, updated_at, updated_by, source, removed_from, running, waiting, running_count,
        waiting_count]
      properties:
        name: {type: string}
        max: {type: integer, description: How many runs may be in flight at once.}
        per_node: {type: boolean, description: 'Whether `max` applies on each node, instead of in the whole cluster.'}
        description: {type: string}
        defined: {type: boolean, description: False if imported or older jobs name the group but it has no definition. It then allows one
            run.}
        updated_at: {type: string, format: date-time, nullable: true}
        updated_by: {type: string}
        source: {type: string, description: 'The directory on the servers that defines it. Only its files can change it. Empty: none.'}
        removed_from: {type: string, description: 'The directory on the servers from which it was removed, at `updated_at`. Empty: none.'}
        running:
          type: array
          items: {$ref: '#/components/schemas/GroupUse'}
        waiting:
          type: array
          items: {$ref: '#/components/schemas/GroupUse'}
        running_count: {type: integer, description: 'How many runs hold a slot, including those of jobs that your roles don''t show.'}
        waiting_count: {type: integer, description: 'How many runs wait for a slot, including those of jobs that your roles don''t show.'}
    CrontabLine:
      type: object
      description: A line of a crontab that is neither a comment nor a variable.
      required: [number, text, job, description, fires, existing, notes, errors, counterpart]
      properties:
        number: {type: integer, description: Counted from 1.}
        text: {type: string}
        job: {type: object, nullable: true, description: The definition to create. null if the line can't be read.}
        description: {type: string, description: Its schedule in plain English. Empty if the job is not valid.}
        fires:
          type: array
          items: {$ref: '#/components/schemas/Fire'}
          description: Its next three fires.
        existing: {type: string, nullable: true, description: The job that an earlier import has made of this command. Creating another
            one would run it twice.}
        notes:
          type: array
          items: {type: string}
          description: What works differently here than in cron, and likely mistakes.
        errors:
          type: array
          items: {$ref: '#/components/schemas/FieldError'}
          description: Why the caller can't create the job like this.
        counterpart: {type: object, nullable: true, description: 'For a job that is created as a shadow, the body of `PUT /v1/jobs/{job}/counterpart`.
            If the lines name users, add the crontab''s path as `place`. null if the line can''t be compared.'}
    CrontabPreview:
      type: object
      description: What a crontab would become.
      required: [system, cron, cron_question, lines]
      properties:
        system: {type: boolean, description: 'Whether its lines were read as naming users, like those of /etc/crontab.'}
        cron: {type: string, description: 'The kind of cron whose rules were used: `vixie` (Debian''s cron, cronie) or `busybox`.'}
        cron_question: {type: string, nullable: true, description: 'Set if neither the request nor the text names the kind of cron, and
            a line depends on it. Ask the user, and repeat the request with `cron`.'}
        lines:
          type: array
          items: {$ref: '#/components/schemas/CrontabLine'}
    Day:
      type: object
      description: The number of executions that ended on a day (UTC).
      required: [date, success_count, failed_count]
      properties:
        date: {type: string, format: date-time}
        success_count: {type: integer}
        failed_count: {type: integer}
    DayCounts:
      type: object
      description: How many executions ended in the last day. Includes at most 10,000 from before this server started.
      required: [success, failed, killed, skipped, missed]
      properties:
        success: {type: integer}
        failed: {type: integer, description: Includes the killed ones.}
        killed: {type: integer}
        skipped: {type: integer}
        missed: {type: integer}
    DebugVariables:
      type: object
      description: What Dkron publishes by Go's expvar.
      required: [cmdline, cron_entries, memstats, node, scheduler_started]
      properties:
        cmdline:
          type: array
          items: {type: string}
          description: The program and its command. Options are left out, because they may contain secrets.
        cron_entries:
          type: object
          additionalProperties: {type: string}
          description: On the leader, a line about each job that is enabled and has a schedule, by name. Empty on other servers.
        memstats: {$ref: '#/components/schemas/Memory'}
        node: {type: string}
        scheduler_started: {type: integer, description: '1 on the leader, else 0.'}
    Declined:
      type: object
      description: A node that was told to start an execution but did not, and why.
      required: [node, reason]
      properties:
        node: {type: string}
        reason: {type: string}
    DeletedJob:
      type: object
      description: A deleted job, which can be brought back until it expires.
      required: [name, chain, steps, deleted_at, deleted_by, expires_at, uses]
      properties:
        name: {type: string}
        chain: {type: string, description: 'The chain of which it was a step, if any.'}
        steps:
          type: array
          items: {type: string}
          description: The steps that come back with it, if it is a chain.
        deleted_at: {type: string, format: date-time}
        deleted_by: {type: string}
        expires_at: {type: string, format: date-time}
        uses:
          type: array
          items: {type: string}
          description: What must exist for it to be brought back, such as `secret db` or `variable CACHE`.
    Difference:
      type: object
      description: The values of a field before and after a change.
      required: [old, new]
      properties:
        old: {}
        new: {}
    Drill:
      type: object
      description: What a drill does.
      required: [fault, node, pid, at, duration, supervisor, others, probe, no_probe]
      properties:
        fault: {$ref: '#/components/schemas/DrillFault'}
        node: {type: string, description: The leader.}
        pid: {type: integer, description: The process of its agent.}
        at: {type: string, format: date-time}
        duration: {type: string, description: How long it is frozen; `0s` for a kill.}
        supervisor: {type: string, description: 'What is expected to start it again after a kill. Empty: the drill itself.'}
        others:
          type: array
          items: {type: string}
          description: The servers that can take over.
        probe: {type: string, description: The temporary job that fires every second. Delete it to end the drill.}
        no_probe: {type: string, description: 'Why that job can''t run, so that only the other jobs are judged; else empty.'}
    DrillFault:
      type: string
      enum: [kill, freeze]
    DrillFinding:
      type: object
      description: Fires of one job that had the same problem.
      required: [job, count, first, detail]
      properties:
        job: {type: string}
        count: {type: integer}
        first: {type: string, format: date-time}
        detail: {type: string, description: About the first of them.}
    DrillResult:
      type: object
      description: What a fault has done. It covers the time from the probe's creation until shortly after the server is back.
      required: [fault, node, at, passed, leader, leader_changes, takeover_seconds, back_seconds, pid, silence_seconds, jobs, fires, witnessed,
        late, skipped, missed, twice, lost]
      properties:
        fault: {$ref: '#/components/schemas/DrillFault'}
        node: {type: string}
        at: {type: string, format: date-time}
        passed: {type: boolean, description: 'Whether nothing was missed or run twice, and the server is back.'}
        leader: {type: string, description: The server that leads now.}
        leader_changes: {type: integer}
        takeover_seconds: {type: number, nullable: true, description: From the fault until that server claimed the lead; null if the leader
            has not changed.}
        back_seconds: {type: number, nullable: true, description: From the fault until the agent ran again; null if it is not back and healthy.}
        pid: {type: integer, nullable: true, description: The process of that agent.}
        silence_seconds: {type: number, description: 'The longest time in which nothing started. With the probe, it is one second even without
            a fault.'}
        jobs: {type: integer, description: 'How many jobs had fires, including the probe.'}
        fires: {type: integer}
        witnessed: {type: integer, description: 'How many runs of the probe have noted their own start on their servers, apart from the
            history.'}
        late:
          type: array
          items: {$ref: '#/components/schemas/DrillFinding'}
          description: Started a second or more after they were due.
        skipped:
          type: array
          items: {$ref: '#/components/schemas/DrillFinding'}
          description: 'Left out by the job''s own rules, such as `concurrency: forbid`.'
        missed:
          type: array
          items: {$ref: '#/components/schemas/DrillFinding'}
        twice:
          type: array
          items: {$ref: '#/components/schemas/DrillFinding'}
        lost:
          type: array
          items: {$ref: '#/components/schemas/DrillFinding'}
          description: Runs whose result became unknown, as when a container ends with its agent.
    EndedSessions:
      type: object
      description: How many sessions were ended.
      required: [ended]
      properties:
        ended: {type: integer}
    ExcludedTime:
      type: object
      description: A time when a calendar excludes fires.
      required: [start, end, summary]
      properties:
        start: {type: string, format: date-time}
        end: {type: string, format: date-time}
        summary: {type: string, description: The names of its holidays and events.}
    ExcludedTimes:
      type: object
      description: The times of the coming year that a calendar excludes.
      required: [timezone, times]
      properties:
        timezone: {type: string, description: 'The calendar''s time zone. Without one, this is the server''s, but the days apply in each
            job''s own zone.'}
        times:
          type: array
          items: {$ref: '#/components/schemas/ExcludedTime'}
    Execution:
      description: One attempt of a run on one node.
      allOf:
      - {$ref: '#/components/schemas/ExecutionRecord'}
      - type: object
        required: [output, output_truncated]
        properties:
          output: {type: string, description: Bytes that are not UTF-8 are shown as U+FFFD.}
          output_truncated: {type: boolean}
    ExecutionRecord:
      type: object
      description: An execution without its output.
      required: [id, job_name, started_at, finished_at, success, node_name, group, run_id, attempt, state, fire_time, scheduled_time, chain_time,
        rerun_of, decided_at, not_before, waited_for, reason, trigger, trigger_type, trigger_description, trigger_data, triggered_by, triggered_at,
        exit_code, error, ended_by, epoch, output_size, output_sha256, cpu_seconds, max_memory, return_data, has_files, check, last_fire_time,
        count, replaced, declined, env, concurrency_group, parents, delay_seconds, external_id, earlier_run_id]
      properties:
        id: {type: string}
        job_name: {type: string}
        started_at: {type: string, format: date-time, nullable: true}
        finished_at: {type: string, format: date-time, nullable: true}
        success: {type: boolean}
        node_name: {type: string}
        group: {type: integer, format: int64, description: 'Identifies the run: the time of its fire or trigger, in ns since the epoch.'}
        run_id: {$ref: '#/components/schemas/RunId'}
        attempt: {type: integer}
        state: {$ref: '#/components/schemas/State'}
        fire_time: {type: string, format: date-time, nullable: true, description: When it should have started.}
        scheduled_time: {type: string, format: date-time, nullable: true, description: 'The time that it works for: `fire_time`, except
            in a rerun and in the steps after a rerun or a backfill.'}
        chain_time: {type: string, format: date-time, nullable: true, description: The scheduled time of the first step of its chain.}
        rerun_of: {type: string, description: The `run_id` of the run that it repeats; else empty.}
        decided_at: {type: string, format: date-time, nullable: true}
        not_before: {type: string, format: date-time, nullable: true, description: 'When a retry is due. For a run that has waited: when
            it was sent to its node. For a run that waits for a node: when it gives up.'}
        waited_for: {type: string, description: 'Why the run had to wait between `decided_at` and `not_before`: a `reason`, or empty.'}
        reason:
          type: string
          enum: ['', overlap, paused, excluded, no_target, outside_window, superseded, not_wanted, too_many_targets, queue_full, group_full,
            rollout, rollout_stopped, node_gone, cancelled, deleted, no_report, disabled, shadow, missing_data, blocked, not_needed, nothing_to_do,
            approval, rejected, no_answer, job_changed, catching_up, unknown_outcome]
          description: Why it was skipped or missed, or what it is waiting for.
        trigger:
          type: string
          enum: [schedule, manual, parent, backfill, create, file, link]
        trigger_type: {type: string, description: The type given with the trigger; by default the same as `trigger`.}
        trigger_description: {type: string}
        trigger_data: {type: object, nullable: true, description: Other keys of a trigger file.}
        triggered_by: {type: string, description: 'Who triggered it: a token''s name, a parent''s run, a link''s id, or the server that
            read a file.'}
        triggered_at: {type: string, format: date-time, nullable: true, description: When it was asked for.}
        exit_code: {type: integer, nullable: true, description: 128 + signal if a signal ended it.}
        error: {type: string}
        ended_by: {type: string, description: 'Who killed it, or cancelled it while it waited.'}
        epoch: {type: integer}
        output_size: {type: integer, description: Bytes written in total. Not all of them may be kept.}
        output_sha256: {type: string, description: The SHA-256 of all bytes written.}
        cpu_seconds: {type: number, nullable: true, description: Processor time of its processes; null if unknown.}
        max_memory: {type: integer, format: int64, nullable: true, description: 'Peak memory in bytes: of all its processes on a node with
            cgroups, and elsewhere of the largest. Null if it is unknown, or if that one has less than about 40 MB.'}
        return_data: {description: The content of the run's return_data.json or return_data.yaml; null if there is none.}
        has_files: {type: boolean, description: Whether it has left files in `$RETURN_FILES_DIR`.}
        check: {$ref: '#/components/schemas/Check'}
        last_fire_time: {type: string, format: date-time, nullable: true, description: The last of the fires that this record stands for.}
        count: {type: integer, description: How many fires this record stands for.}
        replaced:
          type: array
          items: {type: string}
          description: States that a later result replaced.
        declined:
          type: array
          items: {$ref: '#/components/schemas/Declined'}
          description: The nodes that had this attempt before and could not start it, in that order.
        env:
          type: object
          additionalProperties: {type: string}
        concurrency_group: {type: string, description: The concurrency group in which the run holds a slot.}
        parents:
          type: array
          items: {$ref: '#/components/schemas/ParentRun'}
          description: The parents' runs that started it.
        delay_seconds: {type: number, nullable: true, description: 'How long after `fire_time` the run started. Null before that, for retries
            and for backfills.'}
        external_id: {type: string, description: The id that the run has in the system that ran it; empty if it ran here.}
        earlier_run_id: {type: string, description: The `run_id` of the earlier run that is or was in its way; else empty.}
        last_line: {type: string, description: 'The last line of the output without colours, at most 300 characters. Of a failed run, it
            is the last line that reports an error, if there is one near the end. Only in lists with `last_line`.'}
        found_line: {type: string, description: The first line with the text that was searched for. Only in lists with `output` and `last_line`.}
        recovered: {type: boolean, description: 'For an execution that did not succeed: whether its job has worked since.'}
        would_run_on:
          type: array
          items: {type: string}
          description: 'For a fire of a shadow: the nodes on which it would have run. If there are none, `error` says why.'
        answer:
          allOf:
          - {$ref: '#/components/schemas/RunAnswer'}
          description: Only if its run has waited for approval, and was approved or rejected.
        retry_of: {type: string, description: 'For a retry on another node: the node of the previous attempt.'}
        node_is_away: {type: boolean, description: 'Only if it is `dispatched` or `running`, but waits for its node to come back.'}
        drained_nodes:
          type: array
          items: {type: string}
          description: 'In one execution of a run: the first 100 nodes that the run has left out because they were drained.'
    Executor:
      type: object
      description: What jobs can run.
      required: [name, description, options, package, nodes]
      properties:
        name: {type: string}
        description: {type: string}
        options:
          type: array
          items: {$ref: '#/components/schemas/ExecutorOption'}
        package: {type: string, description: 'The package that it belongs to, with its version; empty if it comes with dkronpy.'}
        nodes:
          type: array
          items: {type: string}
          description: The nodes that can run it now.
    ExecutorOption:
      type: object
      description: An option in a job's `executor_config` or a channel's `notifier_config`. Its value is always a text.
      required: [name, type, description, required, default, choices]
      properties:
        name: {type: string}
        type:
          type: string
          enum: [text, integer, number, boolean, duration, size, list, command, map, secret, key]
          description: What the text means. Of `list` and `map` it is JSON, or values separated by commas; of `command` it is JSON, or words
            as in a shell. Nobody can read back a `secret`, nor a `key` unless it is the path of a file.
        description: {type: string}
        required: {type: boolean}
        default: {type: string, description: The value that applies if the option is left out.}
        choices:
          type: array
          items: {type: string}
          description: The only possible values. Empty means any.
    Explanation:
      type: object
      description: 'Why a job ran, did not run or will run at a time: as a code in `verdict`, and in words in `explanation`.'
      required: [job, at, verdict, explanation, fire_time, next, definition, definition_since, definition_by, executions, state, before,
        after, told]
      properties:
        job: {type: string}
        at: {type: string, format: date-time}
        verdict: {$ref: '#/components/schemas/Verdict'}
        explanation: {type: string, description: The verdict and its reasons in plain English.}
        fire_time: {type: string, format: date-time, nullable: true, description: The explained fire.}
        next: {type: string, format: date-time, nullable: true, description: 'The fire after `at`, by the definition of that time.'}
        definition: {type: object, nullable: true, description: The job's definition at that time.}
        definition_since: {type: string, format: date-time, nullable: true}
        definition_by: {type: string, nullable: true}
        executions:
          type: array
          items: {$ref: '#/components/schemas/ExecutionRecord'}
        state:
          type: string
          enum: [queued, dispatched, running, success, failed, timed_out, killed, lost, skipped, missed, null]
          nullable: true
          description: The state of the run, the worst one if its executions differ; null if there is none.
        before:
          type: array
          items: {$ref: '#/components/schemas/NearbyFire'}
          description: The fires and runs before that time, newest first.
        after:
          type: array
          items: {$ref: '#/components/schemas/NearbyFire'}
          description: The fires and runs after that time, oldest first.
        told:
          type: object
          description: Who was notified of the failure at that time, or without `at` of the newest failure; null if none is known.
          required: [at, run_id, about, receivers]
          properties:
            at: {type: string, format: date-time, description: 'When the run was due, or since when the job is blocked.'}
            run_id: {type: string, description: Empty if the job is blocked.}
            about: {type: string, description: The failure in a few words.}
            receivers:
              type: array
              items: {$ref: '#/components/schemas/ToldReceiver'}
          nullable: true
    FieldChange:
      type: object
      description: A field that differs.
      required: [field, old, new]
      properties:
        field: {type: string, description: With dots inside nested fields.}
        old: {description: 'Any JSON value, or null.'}
        new: {description: 'Any JSON value, or null.'}
    FieldError:
      type: object
      description: A problem in one field, and how to fix it.
      required: [field, message]
      properties:
        field: {type: string, description: With dots inside nested fields; empty for the whole.}
        message: {type: string}
    Fire:
      type: object
      description: An upcoming fire in UTC and in its local time.
      required: [time, local, dst]
      properties:
        time: {type: string, format: date-time}
        local: {type: string, format: date-time, description: On the clock of the schedule's zone.}
        dst:
          type: string
          enum: [after_gap, first_of_two, clock_changed, null]
          nullable: true
          description: 'How daylight saving affects the fire. `after_gap`: its time is skipped, so it runs right after the gap. `first_of_two`:
            its time occurs twice, and it runs the first time. `clock_changed`: the clock has changed since the previous fire. null: not
            at all.'
    Fires:
      type: object
      description: A schedule and its next fires.
      required: [description, fires]
      properties:
        description: {type: string, description: The schedule in plain English.}
        timezone: {type: string, description: 'The time zone of the schedule, or of the first of several. Missing if the job follows others.'}
        fires:
          type: array
          items: {$ref: '#/components/schemas/Fire'}
        warnings:
          type: array
          items: {$ref: '#/components/schemas/FieldError'}
          description: Likely mistakes in the schedules, with what to write instead. Only in previews.
    Folder:
      type: object
      description: Jobs that have something in common.
      required: [name, jobs, broken, blocked]
      properties:
        name: {type: string, description: Empty for the jobs that are in no folder.}
        jobs: {type: integer, description: The number of its jobs.}
        broken: {type: integer, description: 'How many of them have failed, or did not run, and have not worked since.'}
        blocked: {type: integer, description: How many others wait for a broken job.}
    FormerZone:
      type: object
      description: A time zone that the cluster had.
      required: [timezone, until]
      properties:
        timezone: {type: string}
        until: {type: string, format: date-time}
    Graph:
      type: object
      description: Jobs that run after each other, sorted by name.
      required: [jobs]
      properties:
        jobs:
          type: array
          items: {$ref: '#/components/schemas/GraphJob'}
    GraphJob:
      type: object
      description: A job that has parents or dependents. `require` and `window` are null if it has no parents.
      required: [name, status, disabled, running, parents, require, window, children, shadow, blocked_by]
      properties:
        name: {type: string}
        status:
          type: string
          enum: ['', success, failed, partially_failed]
        disabled: {type: boolean}
        running: {type: integer, description: Executions that have not ended.}
        parents:
          type: array
          items: {$ref: '#/components/schemas/GraphParent'}
        require:
          type: string
          enum: [all, any, null]
          nullable: true
        window: {type: string, nullable: true}
        children:
          type: array
          items: {type: string}
        shadow: {type: boolean}
        blocked_by:
          type: array
          items: {type: string}
          description: The broken ancestors that keep it from running.
        check:
          allOf:
          - {$ref: '#/components/schemas/Check'}
          description: 'Not sent: the job itself has it.'
    GraphParent:
      type: object
      description: A parent and its required outcome.
      required: [job, 'on', exists, met]
      properties:
        job: {type: string}
        'on':
          type: string
          enum: [success, failure, completion]
        exists: {type: boolean, description: False if the job has been deleted.}
        met:
          type: array
          items: {$ref: '#/components/schemas/ParentRun'}
          description: This parent's runs that have met the condition, while the job waits for its other parents.
    GroupUse:
      type: object
      description: A run that holds a slot or waits for one.
      required: [job, group, run_id, since]
      properties:
        job: {type: string}
        group: {type: integer, format: int64}
        run_id: {$ref: '#/components/schemas/RunId'}
        since: {type: string, format: date-time, nullable: true, description: When it was decided.}
    Health:
      type: object
      description: Whether this server has a problem that needs attention. Empty lists are left out. Names, errors and counts need the permission
        *view-all*.
      required: [status, leader, store]
      properties:
        status:
          type: string
          enum: [healthy, unhealthy]
        leader: {type: boolean, description: Whether this node is the leader.}
        leader_name: {type: string, nullable: true, description: Left out unless the caller is signed in.}
        store:
          type: string
          enum: [ok, unavailable]
        stale_since: {$ref: '#/components/schemas/StaleSince'}
        issues:
          type: array
          items: {type: string}
        warnings:
          type: array
          items: {type: string}
          description: Faults that don't keep this server from working yet, including faults of other nodes and of the store.
        alarms:
          type: array
          items: {type: string}
          description: The names of the cluster's open alarms. They don't change the status. `/v1/overview` has their texts.
        jobs_in_outage: {type: integer, description: 'How many jobs have failed and not worked since, if there are any.'}
    Hearing:
      type: string
      enum: [told, knew, waiting, undelivered, silenced, not_told, unknown]
    Heatmap:
      type: object
      description: The number of fires per minute, beginning at `start`. Excluded fires are not counted.
      required: [start, minutes, total, tags]
      properties:
        start: {type: string, format: date-time}
        minutes: {type: integer}
        total:
          type: array
          items: {type: integer}
        tags:
          type: object
          additionalProperties:
            type: array
            items: {type: integer}
          description: By `key=value`; `*` for jobs without tags.
        jobs:
          type: array
          items: {$ref: '#/components/schemas/JobLoad'}
          description: Up to 1000 jobs, those with most fires first.
    HistoryColumns:
      type: object
      description: A job's executions as columns. Times are in ms since 1970; null means never.
      required: [more, id, state, attempt, count, fire, decided, started, finished, start_delay]
      properties:
        more: {type: boolean, description: Whether there are more.}
        id:
          type: array
          items: {type: string}
        state:
          type: array
          items: {$ref: '#/components/schemas/State'}
        attempt:
          type: array
          items: {type: integer}
        count:
          type: array
          items: {type: integer}
        fire:
          type: array
          items: {type: integer, format: int64, nullable: true}
        decided:
          type: array
          items: {type: integer, format: int64, nullable: true}
        started:
          type: array
          items: {type: integer, format: int64, nullable: true}
        finished:
          type: array
          items: {type: integer, format: int64, nullable: true}
        start_delay:
          type: array
          items: {type: integer, format: int64, nullable: true}
          description: How many ms after it was due each run started. Null for retries and for runs outside the schedule.
    ImpactedJob:
      type: object
      description: A job that needs a node.
      required: [name, next, wait]
      properties:
        name: {type: string}
        next: {type: string, format: date-time, nullable: true, description: Its next fire.}
        wait: {type: number, description: For how many seconds a run waits if all its nodes are drained or down. Then it is missed.}
    Imported:
      type: object
      description: How many executions were stored.
      required: [stored]
      properties:
        stored: {type: integer, minimum: 0}
    InFlightCounts:
      type: object
      description: The number of executions that have not ended, by state.
      required: [running, dispatched, queued]
      properties:
        running: {type: integer}
        dispatched: {type: integer}
        queued: {type: integer}
    Index:
      type: object
      description: A summary of the node. All values are strings, as Dkron's clients expect.
      required: [agent, serf, tags]
      properties:
        agent:
          type: object
          additionalProperties: {type: string}
          description: The server's name and version, its store, the default time zone, and whether all servers support `shadows`.
        serf:
          type: object
          additionalProperties: {type: string}
        tags:
          type: object
          additionalProperties: {type: string}
    JobCounts:
      type: object
      description: The number of jobs. `in_outage` counts the jobs that have failed, or did not run, and have not worked since.
      required: [total, disabled, failing, in_outage, shadow, moving]
      properties:
        total: {type: integer}
        disabled: {type: integer}
        failing: {type: integer}
        in_outage: {type: integer}
        shadow: {type: integer, description: 'Shadows count in `total`, `disabled` and `moving`, but in no other number.'}
        moving: {type: integer, description: The jobs that are being migrated from an old scheduler.}
    JobLoad:
      type: object
      description: A job's number of fires, and the time of the first.
      required: [name, tags, fires, first]
      properties:
        name: {type: string}
        tags:
          type: array
          items: {type: string}
          description: The keys in the heatmap's `tags` under which the job is counted.
        fires: {type: integer}
        first: {type: string, format: date-time}
    JobStats:
      type: object
      description: A job's executions that have ended. Durations are in seconds, and null if none of them has started.
      required: [job_name, runs, success, failed, success_rate, p50, p90, p99, max, last, durations]
      properties:
        job_name: {type: string}
        runs: {type: integer}
        success: {type: integer}
        failed: {type: integer}
        success_rate: {type: number}
        p50: {type: number, nullable: true, description: The median duration. Percentiles use the nearest rank.}
        p90: {type: number, nullable: true}
        p99: {type: number, nullable: true}
        max: {type: number, nullable: true}
        last: {type: string, format: date-time, nullable: true, description: When the last of them ended.}
        durations:
          type: array
          items: {type: number}
          description: The durations of the last 24, oldest first.
    JoinCommand:
      type: object
      description: How to start another node.
      required: [command, same_machine, notes]
      properties:
        command: {$ref: '#/components/schemas/CommandLine'}
        same_machine: {type: boolean, description: 'Whether the cluster only listens on loopback, so that the command is for the machine
            of this server.'}
        notes:
          type: array
          items: {type: string}
          description: What else the new node needs, such as passwords and files.
        restart:
          allOf:
          - {$ref: '#/components/schemas/CommandLine'}
          description: 'With `same_machine`: how to start this server again so that other machines can join.'
    KeyReport:
      type: object
      description: The result of an operation on the keys of all nodes.
      required: [complete, members, answered, errors, keys, primary, unreached, still_accepting]
      properties:
        complete: {type: boolean, description: Whether every node that is alive has done it.}
        members: {type: integer, description: The nodes that are alive.}
        answered: {type: integer}
        errors:
          type: object
          additionalProperties: {type: string}
          description: The errors, by node.
        keys:
          type: object
          additionalProperties: {type: integer}
          description: 'When listing: how many nodes have each key, in base64.'
        primary:
          type: object
          additionalProperties: {type: integer}
          description: 'When listing: how many nodes encrypt with each key.'
        unreached:
          type: array
          items: {type: string}
          description: The nodes that have not answered, also those that are down. Their keys are as they were.
        still_accepting:
          type: array
          items: {type: string}
          description: 'When removing: the servers whose etcd has yet to restart, and accepts the key until then.'
    Leaver:
      type: object
      description: The access that a user has lost, and the access that they may still have.
      required: [name, sessions, token, links, in_token_file, made_tokens, ping_jobs]
      properties:
        name: {type: string}
        sessions: {type: integer, description: How many sessions were ended.}
        token: {type: boolean, description: Whether a token of this name was revoked.}
        links:
          type: array
          items: {$ref: '#/components/schemas/Link'}
          description: The signed links that have ended.
        in_token_file: {type: boolean, description: 'Whether this server''s token file has a token of this name. It still works, and so
            do its links.'}
        made_tokens:
          type: array
          items: {type: string}
          description: The tokens that the user has created, and that still work.
        ping_jobs:
          type: array
          items: {type: string}
          description: The jobs whose ping URLs the user could read. These URLs still work.
    Link:
      type: object
      description: A signed link, which runs one job.
      required: [job_name, id, created_at, created_by, owner, owner_via, expires_at, once, uses, used_at, fault, type, description, env]
      properties:
        job_name: {type: string}
        id: {type: string}
        created_at: {type: string, format: date-time, nullable: true}
        created_by: {type: string}
        owner: {type: string, nullable: true, description: The token or user whose loss of access ends the link. Null if the link has no
            owner in this cluster.}
        owner_via:
          type: string
          enum: [nothing, token, token-file, provider, proxy, null]
          nullable: true
          description: How the owner signs in.
        expires_at: {type: string, format: date-time, nullable: true}
        once: {type: boolean, description: It can be used only once.}
        uses: {type: integer}
        used_at: {type: string, format: date-time, nullable: true, description: When it was last used.}
        fault: {type: string, nullable: true, description: Why it can't be used any more.}
        type: {type: string}
        description: {type: string}
        env:
          type: object
          additionalProperties: {type: string}
        path: {type: string, description: 'It contains the secret, so only the response to its creation has it.'}
    Liveness:
      type: object
      description: The server is running.
      required: [status]
      properties:
        status:
          type: string
          enum: [alive]
    Member:
      type: object
      description: A node, with serf's key names and protocol numbers.
      required: [id, Name, Addr, Port, Tags, Status, ProtocolMin, ProtocolMax, ProtocolCur, DelegateMin, DelegateMax, DelegateCur, statusText,
        drained, limits, connection, away_since]
      properties:
        id: {type: string}
        Name: {type: string}
        Addr: {type: string}
        Port: {type: integer}
        Tags:
          type: object
          additionalProperties: {type: string}
        Status: {type: integer, minimum: 0, maximum: 4}
        ProtocolMin: {type: integer}
        ProtocolMax: {type: integer}
        ProtocolCur: {type: integer}
        DelegateMin: {type: integer}
        DelegateMax: {type: integer}
        DelegateCur: {type: integer}
        statusText:
          type: string
          enum: [none, alive, leaving, left, failed]
        drained:
          type: object
          description: When and by whom it was drained; null if it is not drained.
          required: [since, by]
          properties:
            since: {type: string, format: date-time}
            by: {type: string, description: The name of a token; `api` if there are none.}
          nullable: true
        limits:
          type: object
          description: What the node's settings allow to run there; null if it has no limits, or is too old to report them.
          required: [users, executors, commands]
          properties:
            users:
              type: array
              items: {type: string}
              nullable: true
              description: '`allow-su`: patterns for the users as which commands may run. Empty: only the agent''s user.'
            executors:
              type: array
              items: {type: string}
              nullable: true
              description: '`allow-executors`.'
            commands: {type: integer, nullable: true, description: 'The number of entries in `allow-commands`. They are not shown, because
                they may contain passwords.'}
          nullable: true
        connection:
          type: string
          enum: [gossip, outbound]
          description: '`outbound`: it only dials out, with a key of its own. `gossip`: it has the cluster''s key.'
        away_since: {type: string, format: date-time, nullable: true, description: 'Since when the leader has missed it; null if it is there,
            or if that is not known.'}
    MemberCounts:
      type: object
      description: The number of nodes. `servers` and `drained` only count those that are alive.
      required: [alive, failed, left, servers, drained]
      properties:
        alive: {type: integer}
        failed: {type: integer}
        left: {type: integer}
        servers: {type: integer}
        drained: {type: integer}
    Memory:
      type: object
      description: The memory of the server's process, under the names that Go has for it.
      required: [Alloc, HeapAlloc, Sys, NumGC, PauseNs]
      properties:
        Alloc: {type: integer, description: The resident bytes.}
        HeapAlloc: {type: integer, description: The same as `Alloc`.}
        Sys: {type: integer, description: The same as `Alloc`.}
        NumGC: {type: integer, description: How often garbage was collected.}
        PauseNs:
          type: array
          items: {type: integer}
          description: Always empty. Datadog's check fails without it.
    MinuteCounts:
      type: object
      description: The number of executions that ended in each of the last 60 minutes.
      required: [start, success, failed, killed, skipped, missed, late]
      properties:
        start: {type: string, format: date-time}
        success:
          type: array
          items: {type: integer}
        failed:
          type: array
          items: {type: integer}
          description: Includes the killed ones.
        killed:
          type: array
          items: {type: integer}
        skipped:
          type: array
          items: {type: integer}
        missed:
          type: array
          items: {type: integer}
        late:
          type: array
          items: {type: number, nullable: true}
          description: The largest delay of a scheduled start, in seconds.
    Mismatch:
      type: object
      description: A difference between the two sides.
      required: [at, kind, cause, node, offset_seconds, message]
      properties:
        at: {type: string, format: date-time, description: 'The time of the fire here, or of a run that only the old scheduler had.'}
        kind:
          type: string
          enum: [only_there, only_here, earlier, later, twice, missed, exit_code, output, definition, failure]
          description: '`earlier` and `later` say when the old scheduler ran it.'
        cause:
          type: string
          enum: [unknown, time_zone, clock_change, day, overlap, node_missing_here, node_missing_there, interval, spread, random_delay,
            calendar, pause, disabled_here, down_here, down_there, schedule, gone, still_active, environment, changed_there, cannot_start,
            fails_here]
          description: The likely cause.
        node: {type: string, description: 'The machine, if each has a scheduler of its own.'}
        offset_seconds: {type: number, nullable: true, description: How much later the old scheduler runs it; negative if earlier.}
        message: {type: string, description: 'What differs, why, and what to do.'}
    Move:
      type: object
      description: A job that has a counterpart at its old scheduler.
      required: [job_name, scheduler, side, by_hand, fires_wait_since, waiting, failure, cut]
      properties:
        job_name: {type: string}
        scheduler:
          type: string
          enum: [cron, systemd, kubernetes, dkron, dsari]
        side:
          type: string
          enum: [there, taking, here, giving_back]
        by_hand: {type: boolean, description: Whether the cutover waits for a user.}
        fires_wait_since: {type: string, format: date-time, nullable: true, description: Since when its fires have been waiting for the
            end of the cutover.}
        waiting: {type: string, description: Why the cutover is not done yet.}
        failure: {type: string, description: Why the newest cutover was called off.}
        cut: {type: string, format: date-time, nullable: true, description: 'The time of the newest cutover. One side has run the fires
            up to this time, and the other runs the rest.'}
    NearbyFire:
      type: object
      description: A fire or run near the explained time, and what became of it.
      required: [at, verdict, state, explanation]
      properties:
        at: {type: string, format: date-time, description: The value for the parameter `at` that explains this fire or run.}
        verdict: {$ref: '#/components/schemas/Verdict'}
        state:
          type: string
          enum: [queued, dispatched, running, success, failed, timed_out, killed, lost, skipped, missed, null]
          nullable: true
          description: The state of its executions, the worst one if they differ; null if there are none.
        explanation: {type: string}
    NewToken:
      type: object
      description: A new token with its text.
      required: [name, roles, created_at, created_by, expires_at, used_at, used_from, expired, joins, token]
      properties:
        name: {type: string}
        roles:
          type: array
          items: {type: string}
        created_at: {type: string, format: date-time, nullable: true}
        created_by: {type: string}
        expires_at: {type: string, format: date-time, nullable: true}
        used_at: {type: string, format: date-time, nullable: true, description: 'The last use, shown within five minutes.'}
        used_from: {type: string, description: The address from which it was last used.}
        expired: {type: boolean}
        joins:
          type: object
          description: Null unless it is a join token, which has no roles.
          required: [kind, node, tags, machines]
          properties:
            kind:
              type: string
              enum: [server, agent, outbound]
              description: A server or an agent gets the cluster's key. With `outbound`, an agent dials out with a key of its own.
            node: {type: string, description: The name that it gives. Empty means any number of machines.}
            tags:
              type: object
              additionalProperties: {type: string}
            machines:
              type: array
              items: {type: string}
              description: The agents that dial out and have joined with it. They keep their access when the token ends.
          nullable: true
        token: {type: string, description: 'Its text, which is not shown again.'}
    Node:
      type: object
      description: A node, and the number of its executions.
      required: [name, address, status, connection, away_since, server, leader, version, tags, drained, revoked, limits, running, ordered]
      properties:
        name: {type: string}
        address: {type: string, description: 'Its gossip address, or the host from which it dials out.'}
        status:
          type: string
          enum: [none, alive, leaving, left, failed]
        connection:
          type: string
          enum: [gossip, outbound]
        away_since: {type: string, format: date-time, nullable: true}
        server: {type: boolean}
        leader: {type: boolean}
        version: {type: string}
        tags:
          type: object
          additionalProperties: {type: string}
        drained:
          type: object
          description: Who drained a node, and when.
          required: [since, by]
          properties:
            since: {type: string, format: date-time}
            by: {type: string, description: The name of a token; `api` if there are none.}
          nullable: true
        revoked:
          type: object
          description: Who ended the access of an agent that dials out, and when.
          required: [since, by, removed]
          properties:
            since: {type: string, format: date-time}
            by: {type: string}
            removed: {type: boolean, description: 'Whether it was only removed, so that the token of its fleet still works.'}
          nullable: true
        limits:
          type: object
          description: What a node is reserved for. It gets no other jobs. In each field, null allows everything.
          required: [users, executors, commands]
          properties:
            users:
              type: array
              items: {type: string}
              nullable: true
              description: '`allow-su`: patterns for the users as which commands may run. Empty: only the agent''s user.'
            executors:
              type: array
              items: {type: string}
              nullable: true
              description: '`allow-executors`.'
            commands: {type: integer, nullable: true, description: 'The number of entries in `allow-commands`. They are not shown, because
                they may contain passwords.'}
          nullable: true
        running: {type: integer, description: Executions that run on it.}
        ordered: {type: integer, description: Executions that were sent to the node and have not started.}
    NodeImpact:
      type: object
      description: The jobs that lack nodes if one node is out of service and all others stay as they are, sorted by their next fire. Disabled
        jobs and shadows don't count.
      required: [no_node, no_node_total, fewer_nodes, fewer_nodes_total]
      properties:
        no_node:
          type: array
          items: {$ref: '#/components/schemas/ImpactedJob'}
          description: Jobs that no other node can run.
        no_node_total: {type: integer}
        fewer_nodes:
          type: array
          items: {$ref: '#/components/schemas/ImpactedJob'}
          description: Jobs that run on fewer nodes than their tags ask for.
        fewer_nodes_total: {type: integer}
    NodeWithJobs:
      type: object
      description: A node, and the jobs that can run on it.
      required: [name, address, status, connection, away_since, server, leader, version, tags, drained, revoked, limits, running, ordered,
        jobs, jobs_total]
      properties:
        name: {type: string}
        address: {type: string, description: 'Its gossip address, or the host from which it dials out.'}
        status:
          type: string
          enum: [none, alive, leaving, left, failed]
        connection:
          type: string
          enum: [gossip, outbound]
        away_since: {type: string, format: date-time, nullable: true}
        server: {type: boolean}
        leader: {type: boolean}
        version: {type: string}
        tags:
          type: object
          additionalProperties: {type: string}
        drained:
          type: object
          description: Who drained a node, and when.
          required: [since, by]
          properties:
            since: {type: string, format: date-time}
            by: {type: string, description: The name of a token; `api` if there are none.}
          nullable: true
        revoked:
          type: object
          description: Who ended the access of an agent that dials out, and when.
          required: [since, by, removed]
          properties:
            since: {type: string, format: date-time}
            by: {type: string}
            removed: {type: boolean, description: 'Whether it was only removed, so that the token of its fleet still works.'}
          nullable: true
        limits:
          type: object
          description: What a node is reserved for. It gets no other jobs. In each field, null allows everything.
          required: [users, executors, commands]
          properties:
            users:
              type: array
              items: {type: string}
              nullable: true
              description: '`allow-su`: patterns for the users as which commands may run. Empty: only the agent''s user.'
            executors:
              type: array
              items: {type: string}
              nullable: true
              description: '`allow-executors`.'
            commands: {type: integer, nullable: true, description: 'The number of entries in `allow-commands`. They are not shown, because
                they may contain passwords.'}
          nullable: true
        running: {type: integer, description: Executions that run on it.}
        ordered: {type: integer, description: Executions that were sent to the node and have not started.}
        jobs:
          type: array
          items: {type: string}
        jobs_total: {type: integer}
    Notification:
      type: object
      description: A message to one channel.
      required: [id, channel, address, made_at, state, ended_at, attempts, next_attempt_at, error, title, reminder, digest, subjects, more]
      properties:
        id: {type: string, description: The same in each attempt to send it.}
        channel: {type: string}
        address: {type: string, description: 'The receiver, if the channel is `owner`.'}
        made_at: {type: string, format: date-time}
        state:
          type: string
          enum: [waiting, held, sent, failed]
          description: '`held`: the channel is quiet or has reached its limit, or the message collects jobs with a common cause. `failed`:
            it was given up.'
        ended_at: {type: string, format: date-time, nullable: true, description: When it was sent or given up.}
        attempts: {type: integer}
        next_attempt_at: {type: string, format: date-time, nullable: true}
        error: {type: string, description: Why the last attempt failed.}
        title: {type: string, description: 'For a notification that waits: what it would say now.'}
        reminder: {type: boolean, description: Whether its problems have been reported before.}
        digest: {type: boolean, description: Whether it collects what happens while its channel is quiet.}
        subjects:
          type: array
          items: {$ref: '#/components/schemas/Subject'}
        more: {type: integer, description: How many further jobs it is about.}
    Notifier:
      type: object
      description: How a package sends notifications.
      required: [name, description, options, package]
      properties:
        name: {type: string}
        description: {type: string}
        options:
          type: array
          items: {$ref: '#/components/schemas/ExecutorOption'}
        package: {type: string, description: 'The package that it belongs to, with its version; empty if it comes with dkronpy.'}
    ObjectKind:
      type: string
      enum: [job, run, backfill, link, ping, calendar, group, channel, silence, node, scheduling, settings, keyring, role, token, session,
        secret, view]
    Outage:
      type: object
      description: A job that does not work.
      required: [job, problem, since, count, node, detail, blocked, silence, flapping, urgent, blocks]
      properties:
        job: {type: string}
        problem:
          type: string
          enum: [failed, missed, late, long, unusual]
        since: {type: string, format: date-time}
        count: {type: integer, description: The number of runs that failed.}
        node: {type: string, description: 'The node that is away, if that is the reason.'}
        detail: {type: string}
        blocked: {type: boolean, description: 'Whether it only waits for a broken job above it, and so has no run.'}
        silence:
          type: object
          description: The active silence that covers the job for all channels, preferably an acknowledgement.
          required: [id, jobs, nodes, channels, until, until_success, windows, reason, taken, created_at, created_by, handed_over_by, active,
            active_until, next_window_at]
          properties:
            id: {type: string}
            jobs:
              type: array
              items: {type: string}
              description: Names of jobs. `*` stands for any text. Those that the caller may not see are left out.
            nodes:
              type: array
              items: {type: string}
              description: 'Names of nodes: their alarms, and runs that failed only there.'
            channels:
              type: array
              items: {type: string}
            until: {type: string, format: date-time, nullable: true, description: When it ends.}
            until_success: {type: boolean, description: Whether it ends when its job works again.}
            windows:
              type: array
              items: {$ref: '#/components/schemas/Blackout'}
              description: The times when it applies, if it is a maintenance window.
            reason: {type: string}
            taken: {type: boolean, description: Whether `created_by` has acknowledged the failure of its job.}
            created_at: {type: string, format: date-time}
            created_by: {type: string, description: 'Who made it. For a failure that was handed over: who has it.'}
            handed_over_by: {type: string, description: Who has passed the failure to `created_by`. Empty if nobody has.}
            active: {type: boolean, description: Whether it applies now.}
            active_until: {type: string, format: date-time, nullable: true, description: 'Until when it applies without a break. Null if
                it is not active, or if only a success ends it.'}
            next_window_at: {type: string, format: date-time, nullable: true}
          nullable: true
        flapping: {type: boolean, description: Whether the job keeps failing and recovering.}
        urgent: {type: boolean, description: Whether the job's `notify.level` is `urgent`.}
        blocks: {type: integer, description: How many jobs can't run because of it.}
    Overview:
      type: object
      description: The cluster's health, running executions, the last day's problems, and upcoming fires.
      required: [complete, node, version, leader, epoch, backend, store, history, issues, warnings, alarms, lag, pause, members, jobs, in_flight,
        outages, silences, runs, problems, day, minutes, upcoming]
      properties:
        complete: {type: boolean, description: 'False only in events, while the server is still reading the last day and computing the next
            fires.'}
        node: {type: string, description: The server that sends the response.}
        version: {type: string}
        leader: {type: string, nullable: true}
        epoch: {type: integer}
        backend: {type: string}
        store:
          type: string
          enum: [ok, unavailable]
        history:
          type: string
          enum: [ok, unavailable]
          description: Whether this server can reach the history. If it can't, jobs still run, and their results are stored later.
        issues:
          type: array
          items: {type: string}
          description: What is wrong with this server.
        warnings:
          type: array
          items: {type: string}
          description: Faults that don't keep this server from working, or not yet, and that no alarm covers.
        alarms:
          type: array
          items: {$ref: '#/components/schemas/Alarm'}
          description: The faults that the cluster has now, the oldest first.
        lag: {type: number, description: How many seconds the oldest fire has been due without being decided.}
        pause: {$ref: '#/components/schemas/Pause'}
        members: {$ref: '#/components/schemas/MemberCounts'}
        jobs: {$ref: '#/components/schemas/JobCounts'}
        in_flight: {$ref: '#/components/schemas/InFlightCounts'}
        outages:
          type: array
          items: {$ref: '#/components/schemas/Outage'}
          description: Up to 20 jobs that don't work, the latest outage first.
        silences:
          type: array
          items: {$ref: '#/components/schemas/Silence'}
          description: The silences that are not over, the oldest first.
        runs:
          type: array
          items: {$ref: '#/components/schemas/RunInShort'}
          description: The newest executions that have not ended.
        problems:
          type: array
          items: {$ref: '#/components/schemas/RunInShort'}
          description: The newest failed or missed execution of each job in the last day.
        day: {$ref: '#/components/schemas/DayCounts'}
        minutes: {$ref: '#/components/schemas/MinuteCounts'}
        upcoming:
          type: array
          items: {$ref: '#/components/schemas/UpcomingFire'}
          description: Each job's next fire.
    ParentRun:
      type: object
      description: A parent's run, including all nodes and attempts.
      required: [job, group, run_id, finished_at, has_files]
      properties:
        job: {type: string}
        group: {type: integer, format: int64}
        run_id: {$ref: '#/components/schemas/RunId'}
        finished_at: {type: string, format: date-time, nullable: true}
        has_files: {type: boolean}
    Pause:
      type: object
      description: Whether all scheduling is paused, and if so, since when, why and by whom.
      required: [paused]
      properties:
        paused: {type: boolean}
        since: {type: string, format: date-time}
        reason: {type: string}
        by: {type: string}
        standby: {type: boolean, description: Present if it is paused because the cluster stands by for another one.}
        urgent_jobs: {type: integer, description: 'When pausing: how many jobs are urgent, if any. They report skipped fires unless they
            are silenced.'}
        skipped_jobs: {type: integer, description: 'When a pause ends: how many jobs would have run during it, if any. Their fires are not
            caught up.'}
        skipped:
          type: array
          items: {$ref: '#/components/schemas/SkippedJob'}
          description: 'Up to 1,000 of the skipped jobs: first the urgent jobs, then the jobs that have no further fire.'
    Peer:
      type: object
      description: A server that takes part in the election.
      required: [node, address, state]
      properties:
        node: {type: string}
        address: {type: string, description: Its RPC address.}
        state:
          type: string
          enum: [leader, follower, unreachable]
          description: '`leader`: won the election. `unreachable`: can''t be reached by the server that sends the response.'
    Period:
      type: object
      description: What happened in a period.
      required: [complete, since, until, total, buckets, broken_count, broken, recovered]
      properties:
        complete: {type: boolean, description: 'Whether all executions were examined. If not, some of the older failures and start delays
            are missing.'}
        since: {type: string, format: date-time}
        until: {type: string, format: date-time}
        total: {$ref: '#/components/schemas/Totals'}
        buckets: {$ref: '#/components/schemas/Buckets'}
        broken_count: {type: integer, description: How many jobs broke before the end of the period and still don't work.}
        broken:
          type: array
          items: {$ref: '#/components/schemas/BrokenJob'}
          description: Up to 50 of these jobs, the gravest and latest problems first, unless `worst_first` is set. `run` is the newest run
            with the problem. It is left out if the history no longer has it.
        recovered:
          type: array
          items: {$ref: '#/components/schemas/RecoveredJob'}
          description: Up to 50 jobs that failed in the period and are not broken now, the latest failures first.
    PingUrl:
      type: object
      description: Where hosts report the runs of a job.
      required: [job_name, path, url]
      properties:
        job_name: {type: string}
        path: {type: string, description: The path on every server.}
        url: {type: string, description: The whole URL; empty if the server has no `public-url`.}
    Placement:
      type: object
      description: Where a job would run now.
      required: [nodes, total, summary, reason]
      properties:
        nodes: {type: integer, description: On how many nodes a run would start.}
        total: {type: integer, description: 'How many nodes there are, including those that are down or drained.'}
        summary: {type: string, description: Such as `on 1 of 4 nodes`.}
        reason: {type: string, description: 'Which nodes these are, or why there are none.'}
    Problem:
      type: object
      description: An error, as in RFC 9457.
      required: [title, status, detail, errors, type]
      properties:
        title: {type: string}
        status: {type: integer}
        detail: {type: string}
        errors:
          type: array
          items: {$ref: '#/components/schemas/FieldError'}
        type: {type: string}
    Readiness:
      type: object
      description: Whether this server takes requests.
      required: [status, store]
      properties:
        status:
          type: string
          enum: [ready, stopping]
        store:
          type: string
          enum: [ok, unavailable]
        stale_since: {$ref: '#/components/schemas/StaleSince'}
    Recipient:
      type: object
      description: A channel that is notified about a job, or its owner.
      required: [channel, type, target, fault]
      properties:
        channel: {type: string, description: 'The name of a channel, or `owner`.'}
        type:
          type: string
          enum: [mail, slack, teams, mattermost, discord, ntfy, pagerduty, jsm, opsgenie, alertmanager, webhook, apprise, notifier]
        target: {type: string, description: Empty if your roles don't show the channel.}
        fault: {type: string, description: Why the channel can't be used; else empty.}
    Recipients:
      type: object
      description: Who is notified about a job.
      required: [description, chosen_by, recipients, reports]
      properties:
        description: {type: string, description: 'In words, such as `ops and the owner, when it fails and when it works again`.'}
        chosen_by:
          type: string
          enum: [job, rule, default, receives]
          description: 'What chose the channels: the job''s `notify.to`, a rule of a channel, or `default`. With `receives`, it only has
            those that receive all jobs of its level.'
        recipients:
          type: array
          items: {$ref: '#/components/schemas/Recipient'}
        reports:
          type: array
          items:
            type: string
            enum: [mail, webhook, cronitor]
          description: What the servers' settings send after every run.
    Recorded:
      type: object
      description: The execution as which a reported run is stored.
      required: [job_name, execution]
      properties:
        job_name: {type: string}
        execution: {type: string}
    RecoveredJob:
      type: object
      description: A job that failed or did not run in the period, and is not in an outage now.
      required: [job, recovered, external, run, last_line, flapping]
      properties:
        job: {type: string}
        recovered: {type: string, format: date-time, nullable: true, description: When it worked again; null if it has not succeeded since.}
        external: {type: boolean, description: Whether the job is external.}
        run: {$ref: '#/components/schemas/RunInShort'}
        last_line: {type: string, description: 'The last line of that run''s output, or the line with its error.'}
        flapping: {type: boolean, description: Whether the job keeps failing and recovering.}
    Refresh:
      type: object
      description: The result of polling the old schedulers.
      required: [lacking]
      properties:
        lacking: {type: string, description: Why the comparisons may not be current; empty if they are.}
    Renamed:
      type: object
      description: A job that has been renamed.
      required: [name, previous_name, notices]
      properties:
        name: {type: string}
        previous_name: {type: string}
        notices:
          type: array
          items: {type: string}
          description: What the new name changes, and what has to be adapted to it.
    Rerun:
      type: object
      description: A run that repeats an earlier one.
      required: [job_name, run, rerun_of, scheduled_time, nodes, other_nodes, dependent_jobs, warnings, kept_steps, repeated_steps, handlers_run]
      properties:
        job_name: {type: string}
        run:
          type: object
          description: The new run; null after a dry run.
          required: [group, run_id]
          properties:
            group: {type: integer, format: int64}
            run_id: {$ref: '#/components/schemas/RunId'}
          nullable: true
        rerun_of: {$ref: '#/components/schemas/RunId'}
        scheduled_time: {type: string, format: date-time, description: The time that it works for.}
        nodes:
          type: array
          items: {type: string}
          description: 'Where it runs. Empty: the job''s tags pick the nodes.'
        other_nodes:
          type: array
          items: {type: string}
          description: The nodes whose earlier results still count.
        dependent_jobs:
          type: array
          items: {type: string}
          description: The jobs that run after this one.
        warnings:
          type: array
          items: {type: string}
        kept_steps:
          type: array
          items: {type: string}
          description: The steps of a chain whose earlier runs still count.
        repeated_steps:
          type: array
          items: {type: string}
          description: The steps that get a new run. `nodes` and `other_nodes` are about the first of them.
        handlers_run:
          type: array
          items: {type: string}
          description: The steps with `on` that had run.
    Retention:
      type: object
      description: How much the history keeps of each job. `null` means no limit.
      required: [count, age, size, failed_count, failed_age, output, max_runs, max_output]
      properties:
        count: {type: integer, nullable: true, description: 'Runs, and as many skipped or missed fires.'}
        age: {type: number, nullable: true, description: 'In seconds, from the end of a run.'}
        size: {type: integer, nullable: true, description: Bytes of output of all runs together.}
        failed_count: {type: integer, nullable: true, description: 'Failed runs, which are counted apart; `null` means as many as `count`.'}
        failed_age: {type: number, nullable: true, description: 'In seconds, for failed runs; `null` if `age` applies to them.'}
        output: {type: integer, nullable: true, description: 'Bytes of each run''s output, from its end. Up to 32,000 bytes of its beginning
            are kept too.'}
        max_runs: {type: integer, nullable: true, description: 'The most runs of a job that the history inside a store keeps, whatever the
            other limits are.'}
        max_output: {type: integer, nullable: true, description: 'The most bytes of an output that the history inside a store keeps, whatever
            the other limits are.'}
    RevokedNode:
      type: object
      description: An agent whose access has ended, and what it was sent before.
      required: [node, token, secrets, hidden_options]
      properties:
        node: {type: string}
        token: {type: string, description: 'The name of the join token that has enrolled it, which has ended too. Empty if that is unknown.'}
        secrets:
          type: array
          items: {type: string}
          description: The names of the secrets that it was ever sent.
        hidden_options:
          type: array
          items: {type: string}
          description: The options of executors, such as passwords, whose values it got with its jobs.
    RevokedToken:
      type: object
      description: A revoked token, the links that ended with it, and the access that its holder may still have.
      required: [name, roles, created_at, created_by, expires_at, used_at, used_from, expired, joins, links, made_tokens, ping_jobs]
      properties:
        name: {type: string}
        roles:
          type: array
          items: {type: string}
        created_at: {type: string, format: date-time, nullable: true}
        created_by: {type: string}
        expires_at: {type: string, format: date-time, nullable: true}
        used_at: {type: string, format: date-time, nullable: true, description: 'The last use, shown within five minutes.'}
        used_from: {type: string, description: The address from which it was last used.}
        expired: {type: boolean}
        joins:
          type: object
          description: Null unless it is a join token, which has no roles.
          required: [kind, node, tags, machines]
          properties:
            kind:
              type: string
              enum: [server, agent, outbound]
              description: A server or an agent gets the cluster's key. With `outbound`, an agent dials out with a key of its own.
            node: {type: string, description: The name that it gives. Empty means any number of machines.}
            tags:
              type: object
              additionalProperties: {type: string}
            machines:
              type: array
              items: {type: string}
              description: The agents that dial out and have joined with it. They keep their access when the token ends.
          nullable: true
        links:
          type: array
          items: {$ref: '#/components/schemas/Link'}
          description: The signed links that have ended with it.
        made_tokens:
          type: array
          items: {type: string}
          description: The tokens that were made under its name, and still work.
        ping_jobs:
          type: array
          items: {type: string}
          description: The jobs whose ping URLs it could read. These still work.
    Run:
      type: object
      description: 'Names a run: by its group, and by the same number as text, which no JSON parser rounds.'
      required: [group, run_id]
      properties:
        group: {type: integer, format: int64}
        run_id: {$ref: '#/components/schemas/RunId'}
    RunAnswer:
      type: object
      description: Who approved or rejected a run, when, and why.
      required: [by, at, comment]
      properties:
        by: {type: string}
        at: {type: string, format: date-time, nullable: true}
        comment: {type: string}
    RunFile:
      type: object
      description: A file that an execution has left in `$RETURN_FILES_DIR`.
      required: [job_name, execution_id, name, size, sha256, mode]
      properties:
        job_name: {type: string}
        execution_id: {type: string}
        name: {type: string, description: Its path within that directory.}
        size: {type: integer, format: int64}
        sha256: {type: string}
        mode: {type: integer, description: 'Its permissions, as `chmod` takes them. 420 is `rw-r--r--`.'}
    RunId: {type: string, pattern: '^[0-9]{1,19}$', description: Identifies a run of a job. It is the run's `group` as text.}
    RunInShort:
      type: object
      description: A summary of an execution.
      required: [id, job_name, state, reason, trigger, node_name, attempt, fire_time, scheduled_time, rerun_of, decided_at, started_at,
        finished_at, exit_code, error, check, count]
      properties:
        id: {type: string}
        job_name: {type: string}
        state: {$ref: '#/components/schemas/State'}
        reason: {type: string}
        trigger: {type: string}
        node_name: {type: string}
        attempt: {type: integer}
        fire_time: {type: string, format: date-time, nullable: true}
        scheduled_time: {type: string, format: date-time, nullable: true}
        rerun_of: {type: string}
        decided_at: {type: string, format: date-time, nullable: true}
        started_at: {type: string, format: date-time, nullable: true}
        finished_at: {type: string, format: date-time, nullable: true}
        exit_code: {type: integer, nullable: true}
        error: {type: string, description: At most its first 500 characters.}
        check: {$ref: '#/components/schemas/Check'}
        count: {type: integer}
        usual_seconds: {type: number, nullable: true, description: How long a successful run of the job usually takes. Only in `runs`.}
    RunResult:
      type: object
      description: A run and its executions.
      required: [job_name, group, run_id, state, success, executions, only]
      properties:
        job_name: {type: string}
        group: {type: integer, format: int64}
        run_id: {$ref: '#/components/schemas/RunId'}
        state:
          type: string
          enum: [waiting, running, ended]
          description: '`waiting` until a node is chosen, and while absent nodes hold the run up. `ended` once all nodes are done and no
            retry is left.'
        success: {type: boolean, description: 'Whether the run has ended and every node succeeded, apart from those that are gone.'}
        executions:
          type: array
          items: {$ref: '#/components/schemas/Execution'}
        only:
          type: object
          description: What narrows the job's tags for a run.
          required: [nodes, tags]
          properties:
            nodes:
              type: array
              items: {type: string}
              description: Empty if only `tags` do.
            tags:
              type: object
              additionalProperties: {type: string}
          nullable: true
    SavedView:
      type: object
      description: A view of the dashboard that is saved for everybody.
      required: [name, address, updated_at, updated_by]
      properties:
        name: {type: string}
        address: {type: string, description: 'What follows `/ui/`, such as `#/jobs?status=outage`.'}
        updated_at: {type: string, format: date-time}
        updated_by: {type: string}
    Secret:
      type: object
      description: A secret of jobs, without its value.
      required: [name, description, updated_at, updated_by, jobs]
      properties:
        name: {type: string}
        description: {type: string}
        updated_at: {type: string, format: date-time, nullable: true}
        updated_by: {type: string}
        jobs:
          type: array
          items: {type: string}
          description: The jobs that use it.
        warnings:
          type: array
          items: {$ref: '#/components/schemas/FieldError'}
          description: Only after a write.
    Session:
      type: object
      description: The session of a user who has signed in at the identity provider.
      required: [id, name, roles, created_at, expires_at, used_at, from]
      properties:
        id: {type: string}
        name: {type: string, description: The name under which the user's changes are recorded.}
        roles:
          type: array
          items: {type: string}
        created_at: {type: string, format: date-time}
        expires_at: {type: string, format: date-time}
        used_at: {type: string, format: date-time, description: 'When it was last used, within five minutes.'}
        from: {type: string, description: The address from which it was last used.}
    SignIn:
      type: object
      description: How users can sign in.
      required: [tokens, provider]
      properties:
        tokens: {type: boolean, description: Whether a token is accepted.}
        provider:
          type: object
          description: The identity provider.
          required: [name, url]
          properties:
            name: {type: string}
            url: {type: string, description: 'Where a browser begins to sign in, perhaps relative to `/v1/`. `?page=` is the part of the
                dashboard''s address from its `#`, to which the browser then returns.'}
          nullable: true
    SignedOut:
      type: object
      description: Where the browser also ends its session at the identity provider.
      required: [url]
      properties:
        url: {type: string, nullable: true}
    Silence:
      type: object
      description: Holds back the messages for which every given condition holds. Runs and checks go on.
      required: [id, jobs, nodes, channels, until, until_success, windows, reason, taken, created_at, created_by, handed_over_by, active,
        active_until, next_window_at]
      properties:
        id: {type: string}
        jobs:
          type: array
          items: {type: string}
          description: Names of jobs. `*` stands for any text. Those that the caller may not see are left out.
        nodes:
          type: array
          items: {type: string}
          description: 'Names of nodes: their alarms, and runs that failed only there.'
        channels:
          type: array
          items: {type: string}
        until: {type: string, format: date-time, nullable: true, description: When it ends.}
        until_success: {type: boolean, description: Whether it ends when its job works again.}
        windows:
          type: array
          items: {$ref: '#/components/schemas/Blackout'}
          description: The times when it applies, if it is a maintenance window.
        reason: {type: string}
        taken: {type: boolean, description: Whether `created_by` has acknowledged the failure of its job.}
        created_at: {type: string, format: date-time}
        created_by: {type: string, description: 'Who made it. For a failure that was handed over: who has it.'}
        handed_over_by: {type: string, description: Who has passed the failure to `created_by`. Empty if nobody has.}
        active: {type: boolean, description: Whether it applies now.}
        active_until: {type: string, format: date-time, nullable: true, description: 'Until when it applies without a break. Null if it
            is not active, or if only a success ends it.'}
        next_window_at: {type: string, format: date-time, nullable: true}
    SkippedJob:
      type: object
      description: A job that would have run during a pause. `POST /v1/jobs/JOB/run` runs it now.
      required: [job, due, urgent, last]
      properties:
        job: {type: string}
        due: {type: string, format: date-time, description: The first fire that was skipped.}
        urgent: {type: boolean, description: 'Whether it is urgent, or an urgent job runs after it.'}
        last: {type: boolean, description: Whether its schedule has no further fire.}
    Source:
      type: object
      description: A server's job directory and its state.
      required: [directory, state, looked_at, digest, files, jobs, problems, warnings]
      properties:
        directory: {type: string}
        state:
          type: string
          enum: [pending, applied, refused, outdated]
          description: '`applied`: the cluster''s jobs match it, except for `problems`. `refused`: it is invalid, so the earlier jobs stay.
            `outdated`: another server has a newer version. `pending`: it can''t be written to the store yet.'
        looked_at: {type: string, format: date-time, nullable: true}
        digest: {type: string, description: Identifies the content of all files.}
        files:
          type: array
          items: {type: string}
        jobs:
          type: array
          items: {type: string}
          description: The jobs that it defines.
        problems:
          type: array
          items: {type: string}
        warnings:
          type: array
          items: {type: string}
    StaleSince: {type: string, format: date-time, description: 'While the store is unavailable, the time when this server''s copy of it
        was last up to date.'}
    Standby:
      type: object
      description: Whether this cluster schedules or stands by for another one.
      required: [standby, since, by, other, after, copied_at, switching, trouble, missing]
      properties:
        standby: {type: boolean}
        since: {type: string, format: date-time, nullable: true}
        by: {type: string}
        other:
          type: array
          items: {type: string}
          description: The setting `standby-of`.
        after: {type: string, description: How long the other cluster must be unreachable before a standby takes over; empty if it needs
            a command.}
        copied_at: {type: string, format: date-time, nullable: true, description: When a standby made its newest complete copy.}
        switching: {type: boolean, description: 'Whether a takeover has been requested, and is not complete.'}
        trouble: {type: string, description: Why the two clusters don't work together; empty if they do.}
        missing:
          type: array
          items: {type: string}
          description: What would go wrong after a takeover. Empty for callers who don't see all jobs.
    State:
      type: string
      enum: [queued, dispatched, running, success, failed, timed_out, killed, lost, skipped, missed]
    Stats:
      type: object
      description: The last days, oldest first.
      required: [stats]
      properties:
        stats:
          type: array
          items: {$ref: '#/components/schemas/Day'}
    StoreMember:
      type: object
      description: A server that keeps the store in its etcd. Fields that only a running server can report are otherwise null.
      required: [node, state, url, version, size, snapshot_at, problem, revision, decided_until]
      properties:
        node: {type: string}
        state:
          type: string
          enum: [leader, follower, joining, unavailable]
          description: '`leader` is etcd''s leader, which need not be the cluster''s.'
        url: {type: string, description: Where the other members reach its etcd.}
        version: {type: string, nullable: true}
        size: {type: integer, nullable: true, description: 'The bytes in its file, which count towards `etcd-quota`.'}
        snapshot_at: {type: string, format: date-time, nullable: true}
        problem: {type: string, description: Why it is unavailable or unhealthy; empty if it is neither.}
        revision: {type: integer, nullable: true, description: 'How many changes its etcd has. Without a quorum, the server with the highest
            number is the best to recover.'}
        decided_until: {type: string, format: date-time, nullable: true, description: Its data has the leader's decisions about all fires
            up to this time.}
    Subject:
      type: object
      description: What a notification says about one job, or about an alarm.
      required: [name, problem, since, ended_at, count, group, run_id, last_group, last_run_id, node, detail, cause, occasion, urgent, flapping,
        instead_of, undelivered]
      properties:
        name: {type: string, description: 'A job, or an alarm if the problem is `fault`.'}
        problem:
          type: string
          enum: [failed, missed, late, long, unusual, fault, approval]
        since: {type: string, format: date-time}
        ended_at: {type: string, format: date-time, nullable: true}
        count: {type: integer, description: The number of runs that failed.}
        group: {type: integer, format: int64, description: The run that failed first.}
        run_id: {type: string, description: The same as text; empty for an alarm and for a blocked job.}
        last_group: {type: integer, format: int64, description: The run that failed last.}
        last_run_id: {type: string, description: The same as text; empty for an alarm and for a blocked job.}
        node: {type: string, description: 'The node that is away, if that is the reason.'}
        detail: {type: string}
        cause: {type: string, description: 'A cause that jobs may share, such as `db9 can''t be reached`. Empty if the caller may not see
            the output.'}
        occasion:
          type: string
          enum: [news, reminder, escalated, unsilenced, returned, taken, closed]
          description: Why it is mentioned. `taken` and `closed` only go to services that keep incidents.
        urgent: {type: boolean}
        flapping: {type: boolean, description: 'Whether it is about a job that fails now and then, or has stopped that.'}
        instead_of: {type: string, description: 'The channel that should have been notified, or `owner`, if this default channel is notified
            instead.'}
        undelivered: {type: string, description: Why that channel was not notified.}
    Tick:
      type: object
      description: An execution as a mark in a chart.
      required: [id, state, at, seconds]
      properties:
        id: {type: string}
        state: {$ref: '#/components/schemas/State'}
        at: {type: string, format: date-time, nullable: true, description: 'When it started, or should have.'}
        seconds: {type: number, nullable: true, description: 'How long it ran; null if it did not run, or still does.'}
    TimelineBar:
      type: object
      description: A run or fire, or several of one state that are too dense to tell apart. What has not ended lasts as long as its job
        usually does.
      required: [from, to, state, count, lane]
      properties:
        from: {type: string, format: date-time}
        to: {type: string, format: date-time}
        state:
          type: string
          enum: [queued, dispatched, running, success, failed, timed_out, killed, lost, skipped, missed, coming, possible]
          description: '`coming`: a fire that is not due yet. `possible`: the same, but it may get another node or group. A run on several
            nodes has the worst of their states. `missed` includes fires that were skipped for lack of a node.'
        count: {type: integer}
        lane: {type: integer, description: 'From 0 to 3. Bars that overlap have different lanes, as far as there are enough.'}
        job: {type: string, description: Missing if the bar has runs of several jobs.}
        usual_seconds: {type: number, description: How long that job usually takes. Missing if none of its runs has succeeded.}
        id: {type: string, description: 'The execution, if the bar has only one.'}
        reason: {type: string, description: Why that execution waits or did not run.}
    TimelinePage:
      type: object
      description: Some rows of a timeline, by name.
      required: [by, from, to, now, total, rows]
      properties:
        by:
          type: string
          enum: [group, job, node]
        from: {type: string, format: date-time}
        to: {type: string, format: date-time}
        now: {type: string, format: date-time}
        total: {type: integer, description: The number of rows on all pages.}
        rows:
          type: array
          items: {$ref: '#/components/schemas/TimelineRow'}
    TimelinePeriod:
      type: object
      description: The time from `from` until just before `to`.
      required: [from, to]
      properties:
        from: {type: string, format: date-time}
        to: {type: string, format: date-time}
    TimelinePreview:
      type: object
      description: A job with another schedule.
      required: [changes, description, bars, before, after]
      properties:
        changes: {type: object, description: 'The fields that differ, as a body for `PATCH /v1/jobs/{job}`: `schedule`, `schedules`, both
            or none.'}
        description: {type: string, description: 'When the job would run, in words.'}
        bars:
          type: array
          items: {$ref: '#/components/schemas/TimelineBar'}
          description: Its fires in the period.
        before:
          allOf:
          - {$ref: '#/components/schemas/ComingOverlaps'}
          description: The overlaps in which it takes part.
        after: {$ref: '#/components/schemas/ComingOverlaps'}
    TimelineRow:
      type: object
      description: A job, node or concurrency group, with the runs of the jobs that your roles show.
      required: [name, note, usual_seconds, places, bars, overlaps, known_from, known_until]
      properties:
        name: {type: string}
        note: {type: string, description: 'For a job: when it runs, in words.'}
        usual_seconds: {type: number, nullable: true, description: 'For a job: the median duration of its last five successful runs, or
            the longest while there are fewer.'}
        places: {type: integer, description: How many runs may be in flight at once before that counts as an overlap.}
        bars:
          type: array
          items: {$ref: '#/components/schemas/TimelineBar'}
          description: In the order of time.
        overlaps:
          type: array
          items: {$ref: '#/components/schemas/TimelinePeriod'}
        known_from: {type: string, format: date-time, nullable: true, description: 'If there are too many runs: the time before which they
            are missing.'}
        known_until: {type: string, format: date-time, nullable: true, description: 'If there are too many fires: the time from which they
            are missing.'}
    Token:
      type: object
      description: A token of the API, with the names of its roles. Only the response that creates it has its text.
      required: [name, roles, created_at, created_by, expires_at, used_at, used_from, expired, joins]
      properties:
        name: {type: string}
        roles:
          type: array
          items: {type: string}
        created_at: {type: string, format: date-time, nullable: true}
        created_by: {type: string}
        expires_at: {type: string, format: date-time, nullable: true}
        used_at: {type: string, format: date-time, nullable: true, description: 'The last use, shown within five minutes.'}
        used_from: {type: string, description: The address from which it was last used.}
        expired: {type: boolean}
        joins:
          type: object
          description: Null unless it is a join token, which has no roles.
          required: [kind, node, tags, machines]
          properties:
            kind:
              type: string
              enum: [server, agent, outbound]
              description: A server or an agent gets the cluster's key. With `outbound`, an agent dials out with a key of its own.
            node: {type: string, description: The name that it gives. Empty means any number of machines.}
            tags:
              type: object
              additionalProperties: {type: string}
            machines:
              type: array
              items: {type: string}
              description: The agents that dial out and have joined with it. They keep their access when the token ends.
          nullable: true
    ToldReceiver:
      type: object
      description: Whether one receiver was notified of a job's failure, and why.
      required: [channel, state, explanation]
      properties:
        channel: {type: string, description: A channel or `owner`. Empty if the explanation holds for everybody.}
        state: {$ref: '#/components/schemas/Hearing'}
        explanation: {type: string}
    Totals:
      type: object
      description: The number of executions with each result. `failed` includes those that timed out or were lost. `missed` is the number
        of fires that should have run, including those that were skipped for lack of a node.
      required: [success, failed, killed, missed, skipped]
      properties:
        success: {type: integer}
        failed: {type: integer}
        killed: {type: integer}
        missed: {type: integer}
        skipped: {type: integer}
    Trial:
      type: object
      description: A single run of an unsaved job.
      required: [job_name, group, run_id, warnings]
      properties:
        job_name: {type: string, description: 'A temporary name, for the routes that read a run, read an execution or its output, and kill
            it.'}
        group: {type: integer, format: int64}
        run_id: {$ref: '#/components/schemas/RunId'}
        warnings:
          type: array
          items: {$ref: '#/components/schemas/FieldError'}
    Trigger:
      type: object
      description: A trigger whose run has not started.
      required: [job_name, group, run_id, at, trigger, trigger_type, trigger_description, trigger_data, triggered_by, triggered_at, env,
        only]
      properties:
        job_name: {type: string}
        group: {type: integer, format: int64, description: The group of its run.}
        run_id: {$ref: '#/components/schemas/RunId'}
        at: {type: string, format: date-time, nullable: true, description: When to run.}
        trigger:
          type: string
          enum: [schedule, manual, parent, backfill, create, file, link]
        trigger_type: {type: string}
        trigger_description: {type: string}
        trigger_data: {type: object, nullable: true}
        triggered_by: {type: string}
        triggered_at: {type: string, format: date-time, nullable: true, description: When it was asked for.}
        env:
          type: object
          additionalProperties: {type: string}
        only:
          type: object
          description: What narrows the job's tags for a run.
          required: [nodes, tags]
          properties:
            nodes:
              type: array
              items: {type: string}
              description: Empty if only `tags` do.
            tags:
              type: object
              additionalProperties: {type: string}
          nullable: true
    Untagged:
      type: object
      description: The jobs that need a choice when a cluster of one node grows.
      required: [nodes, jobs]
      properties:
        nodes:
          type: array
          items: {type: string}
          description: The nodes that are alive.
        jobs:
          type: array
          items: {$ref: '#/components/schemas/UntaggedJob'}
          description: With one node, all jobs without tags. With several, those from the time when there was one, unless somebody has chosen
            `all` for them.
    UntaggedChoice:
      type: object
      description: What a choice for jobs without tags has done.
      required: [jobs, unchanged, more]
      properties:
        jobs:
          type: array
          items: {type: string}
          description: The jobs that run once from now on, or with `all`, that may use every node.
        unchanged:
          type: array
          items: {$ref: '#/components/schemas/UntaggedJob'}
          description: The jobs that `one` can't change.
        more: {type: boolean, description: 'Whether there are too many jobs for one request, so that it has to be repeated.'}
    UntaggedJob:
      type: object
      description: A job without tags that was made for a single node.
      required: [name, obstacle, stays_on]
      properties:
        name: {type: string}
        obstacle: {type: string, description: 'Why `one` can''t change it, and what to do instead; else empty.'}
        stays_on: {type: string, description: The node that runs it until somebody chooses. Empty if it runs on every node.}
    UpcomingFire:
      type: object
      description: A job's next fire.
      required: [job, time]
      properties:
        job: {type: string}
        time: {type: string, format: date-time}
    UsedLink:
      type: object
      description: The run that a link has triggered.
      required: [job_name, run]
      properties:
        job_name: {type: string}
        run: {$ref: '#/components/schemas/Run'}
    Verdict:
      type: string
      enum: [ran, in_flight, waiting, skipped, missed, undecided, forgotten, will_run, will_not_run, no_fire, no_job]
    WhatIf:
      type: object
      description: What a change would do to the runs from `from` until just before `to`.
      required: [from, to, complete, effects, jobs, dependents]
      properties:
        from: {type: string, format: date-time}
        to: {type: string, format: date-time}
        complete: {type: boolean, description: 'False if the whole period was too much work, so that `to` is earlier than was asked. Ask
            again from there.'}
        effects:
          type: object
          properties:
            added: {type: integer, description: The run is new.}
            removed: {type: integer, description: The run no longer takes place.}
            moved: {type: integer, description: The run is due at another time.}
            elsewhere: {type: integer, description: 'A node that the run could use is away, and other nodes take its place.'}
            fewer_nodes: {type: integer, description: The run gets fewer nodes.}
            waiting: {type: integer, description: The run starts when a node is back.}
            no_node: {type: integer, description: 'The run gets no node in time, so it doesn''t start.'}
          description: The sums of all jobs.
        jobs:
          type: array
          items: {$ref: '#/components/schemas/WhatIfJob'}
          description: The jobs whose scheduled runs change, by name.
        dependents:
          type: array
          items: {$ref: '#/components/schemas/WhatIfDependent'}
        busiest:
          allOf:
          - {$ref: '#/components/schemas/Busiest'}
          description: Missing if no run comes, goes or moves.
        shadows:
          allOf:
          - {$ref: '#/components/schemas/WhatIfShadows'}
          description: Missing if the change concerns no shadow. The other fields leave shadows out.
    WhatIfDependent:
      type: object
      description: 'A job that would run differently after its parents. Its runs are not counted: they depend on their results.'
      required: [name, parents, changed, nodes]
      properties:
        name: {type: string}
        parents:
          type: array
          items: {type: string}
          description: The parents whose runs change.
        changed: {type: boolean, description: 'Whether the job''s own conditions change: it is new, deleted or disabled, or has other parents
            or calendars.'}
        nodes:
          type: string
          enum: [elsewhere, fewer_nodes, no_node, null]
          nullable: true
          description: The worst that a lack of nodes does to a run, if one is due then.
    WhatIfExample:
      type: object
      description: Runs that a change concerns. Times are on the clock of the job's zone.
      required: [effect, time, runs]
      properties:
        effect:
          type: string
          enum: [added, removed, moved, elsewhere, fewer_nodes, waiting, no_node]
        time: {type: string, format: date-time, description: 'When the first of them is due. If some of a minute''s fires come or go, it
            is the first fire of that minute.'}
        runs: {type: integer}
        to: {type: string, format: date-time, description: '`moved`: the new time. `waiting`: when a node is back.'}
    WhatIfJob:
      type: object
      description: What happens to the scheduled runs of a job.
      required: [name, before, after, effects, examples]
      properties:
        name: {type: string}
        before: {type: integer, description: How many runs are due in the period.}
        after: {type: integer, description: 'How many would be, including those that get no node.'}
        effects:
          type: object
          properties:
            added: {type: integer, description: The run is new.}
            removed: {type: integer, description: The run no longer takes place.}
            moved: {type: integer, description: The run is due at another time.}
            elsewhere: {type: integer, description: 'A node that the run could use is away, and other nodes take its place.'}
            fewer_nodes: {type: integer, description: The run gets fewer nodes.}
            waiting: {type: integer, description: The run starts when a node is back.}
            no_node: {type: integer, description: 'The run gets no node in time, so it doesn''t start.'}
          description: The number of runs that each effect concerns.
        shift: {$ref: '#/components/schemas/WhatIfShift'}
        examples:
          type: array
          items: {$ref: '#/components/schemas/WhatIfExample'}
          description: The first three of each effect, in the order of time.
    WhatIfShadows:
      type: object
      description: What the change would do to shadows once they are cut over. Until then, they start no runs.
      required: [jobs, dependents]
      properties:
        jobs:
          type: array
          items: {$ref: '#/components/schemas/WhatIfJob'}
        dependents:
          type: array
          items: {$ref: '#/components/schemas/WhatIfDependent'}
    WhatIfShift:
      type: object
      description: By how many seconds runs move. Negative is earlier.
      required: [least, most]
      properties:
        least: {type: number}
        most: {type: number}
    # to here.
