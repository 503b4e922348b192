openapi: 3.1.0
info:
  title: Quorate
  version: "1"
  description: |
    The keys, locks and log of a Quorate quorum. Any node serves any request.

    Offsets are strings. Bytes are a string if they are UTF-8, and hexadecimal in a member with the suffix `_hex` otherwise.
    An error means that nothing was stored, unless its code is `outcome_unknown`.
  license: { name: Apache-2.0, identifier: Apache-2.0 }
security:
  - {}
  - login: []
paths:
  /v1/keys/{key}:
    parameters:
      - name: key
        in: path
        required: true
        description: The key, percent-encoded. A slash and `%2F` mean the same.
        schema: { type: string, minLength: 1 }
        example: color
      - $ref: "#/components/parameters/IfMatch"
      - $ref: "#/components/parameters/IfNoneMatch"
    get:
      operationId: get
      summary: Reads a key, with all writes that were acknowledged before.
      responses:
        "200":
          description: The value.
          headers:
            ETag: { $ref: "#/components/headers/ETag" }
            Quorate-Ttl-Ms:
              description: The TTL of the key, if it has one.
              schema: { type: integer }
            Quorate-Time-Left-Ms:
              description: The time after which the key expires unless it is renewed.
              schema: { type: integer }
          content:
            application/octet-stream: {}
        "304": { description: The key matches `If-None-Match`. }
        4XX: { $ref: "#/components/responses/Problem" }
        5XX: { $ref: "#/components/responses/Problem" }
    put:
      operationId: put
      summary: Sets the value of a key.
      parameters:
        - name: ttl_ms
          in: query
          description: The time after which the key expires unless it is renewed.
          schema: { $ref: "#/components/schemas/KeyTtl" }
        - $ref: "#/components/parameters/Lease"
        - $ref: "#/components/parameters/IdempotencyKey"
      requestBody: { $ref: "#/components/requestBodies/Value" }
      responses:
        "200":
          description: The write is committed.
          headers:
            ETag: { $ref: "#/components/headers/ETag" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Stored" }
        4XX: { $ref: "#/components/responses/Problem" }
        5XX: { $ref: "#/components/responses/Problem" }
    delete:
      operationId: delete
      summary: Deletes a key, whether or not it exists.
      parameters:
        - $ref: "#/components/parameters/Lease"
        - $ref: "#/components/parameters/IdempotencyKey"
      responses:
        "200": { $ref: "#/components/responses/Stored" }
        4XX: { $ref: "#/components/responses/Problem" }
        5XX: { $ref: "#/components/responses/Problem" }
  /v1/keys:
    get:
      operationId: list
      summary: Lists a page of the keys with a prefix, sorted by their bytes.
      parameters:
        - $ref: "#/components/parameters/Prefix"
        - name: limit
          in: query
          description: The most entries. A page also ends after 4 MiB.
          schema: { type: integer, minimum: 1, maximum: 100000, default: 10000 }
        - name: page
          in: query
          description: The `next_page` of the previous page.
          schema: { $ref: "#/components/schemas/Token" }
        - name: keys_only
          in: query
          schema: { type: boolean, default: false }
      responses:
        "200":
          description: A page.
          content:
            application/json:
              schema:
                type: object
                required: [entries, position, next_page]
                properties:
                  entries:
                    type: array
                    items: { $ref: "#/components/schemas/Entry" }
                  position:
                    $ref: "#/components/schemas/Token"
                    description: The `from` of a watch that misses no change after any page of this list.
                  next_page:
                    type: [string, "null"]
                    description: The `page` of the next request, or null after the last page.
        4XX: { $ref: "#/components/responses/Problem" }
        5XX: { $ref: "#/components/responses/Problem" }
  /v1/write:
    post:
      operationId: write
      summary: Stores all of several writes at consecutive offsets, or none.
      parameters:
        - $ref: "#/components/parameters/Lease"
        - $ref: "#/components/parameters/IdempotencyKey"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [writes]
              additionalProperties: false
              properties:
                writes:
                  type: array
                  minItems: 1
                  items: { $ref: "#/components/schemas/Write" }
            example:
              writes:
                - { key: db/host, value: db-2 }
                - { key: db/standby, delete: true }
      responses:
        "200": { $ref: "#/components/responses/Stored" }
        4XX: { $ref: "#/components/responses/Problem" }
        5XX: { $ref: "#/components/responses/Problem" }
  /v1/renew:
    post:
      operationId: renew
      summary: Restarts the TTLs of keys, each of which must still have the offset of its write.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [keys]
              additionalProperties: false
              properties:
                keys:
                  type: array
                  items: { $ref: "#/components/schemas/KeyAtOffset" }
            example:
              keys: [{ key: sessions/7, offset: "17" }]
      responses:
        "200":
          description: A result for each key, in their order.
          content:
            application/json:
              schema:
                type: object
                required: [results]
                properties:
                  results:
                    type: array
                    items: { type: string, enum: [renewed, replaced, expired, no_ttl] }
        4XX: { $ref: "#/components/responses/Problem" }
        5XX: { $ref: "#/components/responses/Problem" }
  /v1/watch:
    get:
      operationId: watch
      summary: Streams the changes of the keys with a prefix.
      parameters:
        - $ref: "#/components/parameters/Prefix"
        - name: from
          in: query
          description: The `position` of a list or of an earlier line. The default is the end of the log.
          schema: { $ref: "#/components/schemas/Token" }
      responses:
        "200":
          description: One object for each line, at least every 3 s while the quorum has a leader.
          content:
            application/x-ndjson:
              schema: { $ref: "#/components/schemas/WatchLine" }
        4XX: { $ref: "#/components/responses/Problem" }
        5XX: { $ref: "#/components/responses/Problem" }
  /v1/log:
    post:
      operationId: append
      summary: Appends a record without a key.
      parameters:
        - name: if_end
          in: query
          description: Append only if the log has no record at or after this offset.
          schema: { $ref: "#/components/schemas/Offset" }
        - $ref: "#/components/parameters/Lease"
      requestBody: { $ref: "#/components/requestBodies/Value" }
      responses:
        "200": { $ref: "#/components/responses/Stored" }
        4XX: { $ref: "#/components/responses/Problem" }
        5XX: { $ref: "#/components/responses/Problem" }
    get:
      operationId: readLog
      summary: Reads the next records. The result is empty only at the end of the log.
      parameters:
        - name: from
          in: query
          description: "`earliest`, `latest`, an offset, or the `position` of an earlier read."
          schema: { type: string, minLength: 1, default: earliest }
        - name: limit
          in: query
          schema: { type: integer, minimum: 1, maximum: 100000, default: 1000 }
        - $ref: "#/components/parameters/Wait"
      responses:
        "200":
          description: The records.
          content:
            application/json:
              schema:
                type: object
                required: [records, position, next_offset]
                properties:
                  records:
                    type: array
                    items: { $ref: "#/components/schemas/Record" }
                  position: { $ref: "#/components/schemas/Token" }
                  next_offset: { $ref: "#/components/schemas/Offset" }
        4XX: { $ref: "#/components/responses/Problem" }
        5XX: { $ref: "#/components/responses/Problem" }
  /v1/locks/{name}:
    parameters:
      - $ref: "#/components/parameters/Name"
    post:
      operationId: lock
      summary: Acquires a lock. The body is the owner's name.
      parameters:
        - $ref: "#/components/parameters/LeaseTtl"
        - $ref: "#/components/parameters/Wait"
      requestBody: { $ref: "#/components/requestBodies/Value" }
      responses:
        "200": { $ref: "#/components/responses/Granted" }
        4XX: { $ref: "#/components/responses/Problem" }
        5XX: { $ref: "#/components/responses/Problem" }
    get:
      operationId: lockOwner
      summary: Reads the live owner of a lock.
      responses:
        "200":
          description: The owner.
          content:
            application/json:
              schema:
                type: object
                required: [token]
                properties:
                  owner: { type: string }
                  owner_hex: { $ref: "#/components/schemas/Hex" }
                  token: { $ref: "#/components/schemas/Offset" }
        4XX: { $ref: "#/components/responses/Problem" }
        5XX: { $ref: "#/components/responses/Problem" }
  /v1/members/{name}:
    post:
      operationId: register
      summary: Registers a process. The name is a prefix followed by an id, and the body is the registered value.
      parameters:
        - $ref: "#/components/parameters/Name"
        - $ref: "#/components/parameters/LeaseTtl"
        - $ref: "#/components/parameters/Wait"
      requestBody: { $ref: "#/components/requestBodies/Value" }
      responses:
        "200": { $ref: "#/components/responses/Granted" }
        4XX: { $ref: "#/components/responses/Problem" }
        5XX: { $ref: "#/components/responses/Problem" }
  /v1/members:
    get:
      operationId: members
      summary: Lists the live processes that have registered under a prefix.
      parameters:
        - name: prefix
          in: query
          required: true
          schema: { type: string }
      responses:
        "200":
          description: The members, sorted by id.
          content:
            application/json:
              schema:
                type: object
                required: [members]
                properties:
                  members:
                    type: array
                    items: { $ref: "#/components/schemas/Member" }
        4XX: { $ref: "#/components/responses/Problem" }
        5XX: { $ref: "#/components/responses/Problem" }
  /v1/leases/{lease}:
    parameters:
      - name: lease
        in: path
        required: true
        schema: { $ref: "#/components/schemas/Token" }
    put:
      operationId: renewLease
      summary: Restarts the TTL of a lock or a registration.
      responses:
        "200": { $ref: "#/components/responses/Granted" }
        4XX: { $ref: "#/components/responses/Problem" }
        5XX: { $ref: "#/components/responses/Problem" }
    delete:
      operationId: releaseLease
      summary: Releases a lock or removes a registration.
      responses:
        "204": { description: The lease has ended. }
        4XX: { $ref: "#/components/responses/Problem" }
        5XX: { $ref: "#/components/responses/Problem" }
components:
  securitySchemes:
    login:
      type: http
      scheme: basic
      description: A user of the quorum, if its client listener has logins.
  headers:
    ETag:
      description: The offset of the key's newest record, in quotes.
      required: true
      schema: { type: string, pattern: '^"[0-9]+"$' }
  parameters:
    IfMatch:
      name: If-Match
      in: header
      description: Continue only if the key has one of these ETags, or for `*` if it exists.
      schema: { type: string }
    IfNoneMatch:
      name: If-None-Match
      in: header
      description: Continue only if the key has none of these ETags, or for `*` if it is absent.
      schema: { type: string }
    Lease:
      name: Quorate-Lease
      in: header
      description: Store the write only while this lease lasts.
      schema: { $ref: "#/components/schemas/Token" }
    IdempotencyKey:
      name: Idempotency-Key
      in: header
      description: A unique text, with which a conditional write can be repeated after an unknown outcome.
      schema: { type: string }
    Prefix:
      name: prefix
      in: query
      description: The beginning of the keys. The default is all keys.
      schema: { type: string }
    Name:
      name: name
      in: path
      required: true
      schema: { type: string, minLength: 1, maxLength: 1024 }
      example: workers
    LeaseTtl:
      name: ttl_ms
      in: query
      required: true
      description: The time without a renewal after which another owner can take the name.
      schema: { type: integer, minimum: 100, maximum: 86400000 }
    Wait:
      name: wait_ms
      in: query
      description: The longest wait.
      schema: { type: integer, minimum: 0, maximum: 300000, default: 0 }
  requestBodies:
    Value:
      description: Any bytes, up to almost 8 MiB.
      content:
        application/octet-stream:
          schema: { type: string, format: binary }
  responses:
    Stored:
      description: The write is committed.
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Stored" }
    Granted:
      description: The caller has the lease.
      content:
        application/json:
          schema:
            type: object
            required: [lease, token, valid_ms]
            properties:
              lease: { $ref: "#/components/schemas/Token" }
              token:
                $ref: "#/components/schemas/Offset"
                description: The fencing token. Each later owner has a higher one.
              valid_ms:
                type: integer
                description: The time for which nobody else can be the owner, counted from when the caller sent the request.
      links:
        renew:
          operationId: renewLease
          parameters: { lease: $response.body#/lease }
        release:
          operationId: releaseLease
          parameters: { lease: $response.body#/lease }
    Problem:
      description: An error.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
  schemas:
    Offset: { type: string, pattern: "^[0-9]{1,19}$" }
    Hex: { type: string, pattern: "^([0-9a-fA-F]{2})*$" }
    Token:
      type: string
      description: An opaque value from an earlier response.
      pattern: "^[A-Za-z0-9_-]+$"
    KeyTtl: { type: integer, minimum: 100, maximum: 2592000000 }
    Stored:
      type: object
      required: [offset]
      properties:
        offset:
          $ref: "#/components/schemas/Offset"
          description: The offset of the first record.
    KeyAtOffset:
      type: object
      description: It needs either `key` or `key_hex`.
      required: [offset]
      additionalProperties: false
      properties:
        key: { type: [string, "null"] }
        key_hex: { type: [string, "null"], pattern: "^([0-9a-fA-F]{2})*$" }
        offset: { $ref: "#/components/schemas/Offset" }
    Write:
      type: object
      description: It needs either `key` or `key_hex`, and one of `value`, `value_hex` and `delete`.
      additionalProperties: false
      properties:
        key: { type: [string, "null"] }
        key_hex: { type: [string, "null"], pattern: "^([0-9a-fA-F]{2})*$" }
        value: { type: [string, "null"] }
        value_hex: { type: [string, "null"], pattern: "^([0-9a-fA-F]{2})*$" }
        delete: { type: boolean }
        ttl_ms: { type: [integer, "null"], minimum: 100, maximum: 2592000000 }
        if_offset:
          $ref: "#/components/schemas/Offset"
          description: The key exists, and has this offset.
        if_absent:
          type: boolean
          description: The key does not exist.
        if_other:
          type: array
          description: Each of these keys exists, and has its offset.
          items: { $ref: "#/components/schemas/KeyAtOffset" }
        if_end:
          $ref: "#/components/schemas/Offset"
          description: The log has no record at or after this offset.
    Entry:
      type: object
      required: [offset]
      properties:
        key: { type: string }
        key_hex: { $ref: "#/components/schemas/Hex" }
        value: { type: string }
        value_hex: { $ref: "#/components/schemas/Hex" }
        offset: { $ref: "#/components/schemas/Offset" }
        ttl_ms: { $ref: "#/components/schemas/KeyTtl" }
        lock: { type: boolean, description: Marks the owner of a lock whose heartbeat is not on this page. }
    WatchLine:
      type: object
      description: Either `changes` and `position`, or the `error` that ends the stream.
      properties:
        changes:
          type: array
          items:
            type: object
            required: [offset, ends_atomic_write]
            properties:
              key: { type: string }
              key_hex: { $ref: "#/components/schemas/Hex" }
              value: { type: [string, "null"], description: Null if the key was deleted. }
              value_hex: { $ref: "#/components/schemas/Hex" }
              offset: { $ref: "#/components/schemas/Offset" }
              ttl_ms: { $ref: "#/components/schemas/KeyTtl" }
              ends_atomic_write: { type: boolean }
        position: { $ref: "#/components/schemas/Token" }
        error: { $ref: "#/components/schemas/Problem" }
    Record:
      type: object
      required: [offset, timestamp_ms]
      properties:
        offset: { $ref: "#/components/schemas/Offset" }
        timestamp_ms: { type: integer }
        key: { type: [string, "null"] }
        key_hex: { $ref: "#/components/schemas/Hex" }
        value: { type: [string, "null"] }
        value_hex: { $ref: "#/components/schemas/Hex" }
        headers:
          type: array
          items:
            type: object
            properties:
              name: { type: string }
              name_hex: { $ref: "#/components/schemas/Hex" }
              value: { type: [string, "null"] }
              value_hex: { $ref: "#/components/schemas/Hex" }
    Member:
      type: object
      required: [token, fence]
      properties:
        id: { type: string }
        id_hex: { $ref: "#/components/schemas/Hex" }
        value: { type: string }
        value_hex: { $ref: "#/components/schemas/Hex" }
        token: { $ref: "#/components/schemas/Offset" }
        fence:
          $ref: "#/components/schemas/KeyAtOffset"
          description: An element of `if_other` that holds while the process stays registered.
    Problem:
      type: object
      required: [title, status, code, detail]
      properties:
        title: { type: string }
        status: { type: integer }
        code:
          type: string
          enum:
            [invalid, unauthenticated, forbidden, absent, no_such_endpoint, method_not_allowed, request_timeout, held, lease_lost,
             lock_conflict, gone, condition_failed, too_large, refused, too_many_requests, unavailable, outcome_unknown]
        detail: { type: string }
        write: { type: integer, description: The index of the write whose condition has failed. }
        condition: { type: string, enum: [if_offset, if_absent, if_other, if_end] }
        key: { type: string, description: The key of the failed condition or of the conflict with a lock. }
        key_hex: { $ref: "#/components/schemas/Hex" }
        actual_offset: { type: [string, "null"], description: "The offset of that key, or null if it is absent." }
