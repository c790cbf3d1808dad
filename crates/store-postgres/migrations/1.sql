-- The first schema. docs/design/postgresql-store.md gives the reasons for its layout.
-- Once a release contains a migration, change the schema only by adding another one.

CREATE TABLE parallax.schema_info (
    version int NOT NULL,
    -- The lowest schema version that a program may be built for and still use this schema.
    oldest_program int NOT NULL,
    key_id text
);
INSERT INTO parallax.schema_info VALUES (0, 0, NULL);

-- The database's clock in microseconds since the Unix epoch. Identifiers never fall below it, so
-- that a restore from a backup cannot reuse one.
CREATE FUNCTION parallax.now_us() RETURNS bigint LANGUAGE sql VOLATILE
AS $$ SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::bigint $$;

CREATE TABLE parallax.counters (name text PRIMARY KEY, value bigint NOT NULL DEFAULT 0);
INSERT INTO parallax.counters (name)
VALUES ('generation'), ('spool_epoch'), ('incarnation'), ('cluster'), ('trust'), ('position_offset');

-- The clock that evidence positions follow. It has an offset if an imported store's positions were
-- ahead of the database's clock.
CREATE FUNCTION parallax.position_clock() RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
    RETURN parallax.now_us() + (SELECT value FROM parallax.counters WHERE name = 'position_offset');
END $$;

-- Reserves `amount` consecutive values and returns the first. Locks the counter until the commit.
CREATE FUNCTION parallax.allocate(counter text, amount bigint) RETURNS bigint LANGUAGE sql AS $$
    UPDATE parallax.counters SET value = greatest(value, parallax.now_us()) + amount
    WHERE name = counter RETURNING value - amount + 1
$$;

-- Advances a counter that every replica watches.
CREATE FUNCTION parallax.announce(counter text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    UPDATE parallax.counters SET value = value + 1 WHERE name = counter;
    NOTIFY parallax;
END $$;

-- Monitors, entries and spools

CREATE TABLE parallax.monitors (
    id text COLLATE "C" PRIMARY KEY,
    generation bigint NOT NULL,
    spec bytea NOT NULL
);

-- An agent's ordinal is its index in `agents`, counted from 0.
CREATE TABLE parallax.ordinals (monitor text COLLATE "C" PRIMARY KEY, agents text[] NOT NULL);

CREATE TABLE parallax.entries (
    collection text COLLATE "C",
    id bytea,
    value bytea NOT NULL,
    PRIMARY KEY (collection, id)
);

CREATE TABLE parallax.spools (
    agent text COLLATE "C",
    epoch bigint,
    mark bytea NOT NULL,
    PRIMARY KEY (agent, epoch)
);

-- One block per spool and writer. `first_lane` and `first_position` identify the block by its first
-- batch, and `position` is that of its last batch.
CREATE TABLE parallax.applied (
    agent text COLLATE "C",
    epoch bigint,
    first_lane int,
    first_position bigint,
    position bigint NOT NULL,
    lanes bytea NOT NULL,
    PRIMARY KEY (agent, epoch, first_lane, first_position)
) WITH (fillfactor = 30, toast_tuple_target = 8160);

-- Ciphertext and compressed blocks cannot be compressed further.
ALTER TABLE parallax.monitors ALTER spec SET STORAGE EXTERNAL;
ALTER TABLE parallax.entries ALTER value SET STORAGE EXTERNAL;
ALTER TABLE parallax.applied ALTER lanes SET STORAGE EXTERNAL;

-- Replicas and leases

CREATE TABLE parallax.replicas (
    incarnation bigint PRIMARY KEY,
    id text COLLATE "C" NOT NULL UNIQUE,
    info bytea NOT NULL,
    is_draining boolean NOT NULL DEFAULT false,
    expires_us bigint NOT NULL,
    -- The replica has committed all of its evidence up to this position.
    durable bigint NOT NULL
);

CREATE TABLE parallax.leases (lease int PRIMARY KEY, owner bigint, fence bigint NOT NULL DEFAULT 0);
INSERT INTO parallax.leases (lease) SELECT generate_series(0, 256);

-- Fails unless every fence is current, and blocks a takeover until the transaction ends. To avoid
-- deadlocks, all functions lock leases in descending order.
CREATE FUNCTION parallax.check_fences(numbers int[], fences bigint[]) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    stale record;
BEGIN
    WITH locked AS MATERIALIZED (
        SELECT lease, fence FROM parallax.leases WHERE lease = ANY (numbers)
        ORDER BY lease DESC FOR SHARE
    )
    SELECT lease, coalesce(locked.fence, 0) AS fence INTO stale
    FROM unnest(numbers, fences) AS held (lease, fence) LEFT JOIN locked USING (lease)
    WHERE locked.fence IS DISTINCT FROM held.fence LIMIT 1;
    IF FOUND THEN
        RAISE 'lease % has a newer owner', stale.lease
        USING ERRCODE = 'PX001', DETAIL = stale.lease || ' ' || stale.fence;
    END IF;
END $$;

-- Gives locked leases to a new owner, or to none. The new fence is above every position that an
-- earlier owner has committed, even if the clock was set back.
CREATE FUNCTION parallax.transfer(numbers int[], new_owner bigint) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    highest bigint;
BEGIN
    IF cardinality(numbers) = 0 THEN RETURN; END IF;
    highest := greatest(
        parallax.position_clock(),
        (SELECT max(position) FROM parallax.applied),
        (SELECT max(durable) FROM parallax.replicas)
    );
    UPDATE parallax.leases SET owner = new_owner, fence = greatest(fence, highest) + 1
    WHERE lease = ANY (numbers);
    PERFORM parallax.announce('cluster');
END $$;

-- Deletes the expired owners of the wanted leases, and replicas that expired ten minutes ago.
CREATE FUNCTION parallax.evict(claimant bigint, wanted int[]) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM parallax.replicas WHERE incarnation = claimant) THEN RETURN; END IF;
    -- No server timeout ends a session whose client froze in the middle of a message.
    PERFORM pg_terminate_backend(pid) FROM pg_stat_activity
    WHERE datname = current_database() AND usename = session_user
        AND application_name = current_setting('application_name')
        AND xact_start IS NOT NULL AND wait_event IN ('ClientRead', 'ClientWrite')
        AND state_change < clock_timestamp() - interval '5 seconds';
    DELETE FROM parallax.replicas WHERE incarnation IN (
        SELECT incarnation FROM parallax.replicas
        WHERE incarnation <> claimant AND expires_us <= parallax.now_us() AND (
            incarnation IN (SELECT owner FROM parallax.leases WHERE lease = ANY (wanted))
            OR expires_us <= parallax.now_us() - 600000000
        )
        FOR UPDATE SKIP LOCKED
    );
    IF FOUND THEN PERFORM parallax.announce('cluster'); END IF;
END $$;

-- Takes the wanted leases that have no owner, and frees the other leases of evicted replicas.
CREATE FUNCTION parallax.claim(claimant bigint, wanted int[])
RETURNS TABLE (number int, token bigint) LANGUAGE plpgsql AS $$
DECLARE
    evicted bigint[];
    taken int[];
    freed int[];
BEGIN
    PERFORM FROM parallax.replicas WHERE incarnation = claimant FOR KEY SHARE;
    IF NOT FOUND THEN RETURN; END IF;
    evicted := ARRAY(SELECT owner FROM parallax.leases EXCEPT SELECT incarnation FROM parallax.replicas);
    SELECT coalesce(array_agg(lease) FILTER (WHERE lease = ANY (wanted)), '{}'),
        coalesce(array_agg(lease) FILTER (WHERE lease <> ALL (wanted)), '{}')
    INTO taken, freed FROM (
        SELECT lease FROM parallax.leases
        WHERE owner = ANY (evicted) OR (owner IS NULL AND lease = ANY (wanted))
        ORDER BY lease DESC FOR UPDATE
    ) AS locked;
    PERFORM parallax.transfer(taken, claimant), parallax.transfer(freed, NULL);
    RETURN QUERY SELECT lease, fence FROM parallax.leases
    WHERE owner = claimant AND lease = ANY (wanted) ORDER BY lease;
END $$;

-- Transitions and their feed

CREATE TABLE parallax.transitions (
    monitor text COLLATE "C",
    number bigint,
    body bytea NOT NULL,
    PRIMARY KEY (monitor, number)
);

CREATE TABLE parallax.feed (
    position bigint PRIMARY KEY,
    monitor text NOT NULL,
    number bigint NOT NULL,
    body bytea NOT NULL
);

CREATE TABLE parallax.feed_state (
    head bigint NOT NULL,
    trimmed_through bigint NOT NULL,
    entries bigint NOT NULL,
    -- An imported store may have issued positions up to this one.
    reserved_through bigint NOT NULL DEFAULT 0
);
INSERT INTO parallax.feed_state VALUES (0, 0, 0);

CREATE TABLE parallax.consumers (name text COLLATE "C" PRIMARY KEY, position bigint NOT NULL);

-- Removes the feed entries that every consumer has passed or that exceed the capacity.
CREATE FUNCTION parallax.trim_feed(capacity bigint) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    state parallax.feed_state;
    through bigint;
    removed bigint;
BEGIN
    SELECT * INTO state FROM parallax.feed_state FOR UPDATE;
    SELECT min(position) INTO through FROM parallax.consumers;
    IF state.entries > capacity THEN
        through := greatest(through, (
            SELECT position FROM parallax.feed WHERE position > state.trimmed_through
            ORDER BY position OFFSET state.entries - capacity - 1 LIMIT 1
        ));
    END IF;
    IF through IS NULL OR through <= state.trimmed_through THEN RETURN; END IF;
    WITH deleted AS (
        DELETE FROM parallax.feed WHERE position > state.trimmed_through AND position <= through
        RETURNING position
    )
    SELECT count(*), max(position) INTO removed, through FROM deleted;
    UPDATE parallax.feed_state SET entries = entries - removed, trimmed_through = through
    WHERE removed > 0;
END $$;

-- Returns a row for each transition: the current fence of its shard, and its feed position, which
-- is null if the transition was rejected.
--
-- Plans are cached, and one that was made for empty tables would scan them when they have grown.
-- The penalty for the remaining scans would trigger JIT compilation, which takes longer than they do.
CREATE FUNCTION parallax.add_transitions(
    ids text[], shards int[], fences bigint[], expected bigint[], bodies bytea[],
    retained bigint, capacity bigint
) RETURNS TABLE (current_fence bigint, feed_position bigint)
LANGUAGE plpgsql SET enable_seqscan = off SET jit = off AS $$
DECLARE
    item record;
    newest bigint;
    added bigint := 0;
BEGIN
    PERFORM FROM parallax.leases WHERE lease = ANY (shards) ORDER BY lease DESC FOR SHARE;
    -- This lock is held until the commit, so feed positions follow the order of commits.
    SELECT greatest(head, reserved_through, parallax.now_us()) INTO newest
    FROM parallax.feed_state FOR UPDATE;
    FOR item IN
        SELECT given.*, leases.fence AS current
        FROM unnest(ids, shards, fences, expected, bodies) WITH ORDINALITY
            AS given (id, lease, fence, latest, body, n)
        JOIN parallax.leases USING (lease) ORDER BY n
    LOOP
        current_fence := item.current;
        feed_position := NULL;
        PERFORM FROM parallax.monitors WHERE id = item.id FOR KEY SHARE;
        IF FOUND AND item.fence = item.current AND item.latest = (
            SELECT coalesce(max(number), 0) FROM parallax.transitions WHERE monitor = item.id
        ) THEN
            added := added + 1;
            feed_position := newest + added;
            INSERT INTO parallax.transitions VALUES (item.id, item.latest + 1, item.body);
            INSERT INTO parallax.feed VALUES (feed_position, item.id, item.latest + 1, item.body);
            IF item.latest >= retained THEN
                DELETE FROM parallax.transitions
                WHERE monitor = item.id AND number <= item.latest + 1 - retained;
            END IF;
        END IF;
        RETURN NEXT;
    END LOOP;
    IF added > 0 THEN
        UPDATE parallax.feed_state SET head = newest + added, entries = entries + added;
        PERFORM parallax.trim_feed(capacity);
        NOTIFY parallax;
    END IF;
END $$;

-- Returns what every replica polls. A function caches its plan, unlike an unnamed statement.
CREATE FUNCTION parallax.poll(OUT clock bigint, OUT feed_head bigint, OUT cluster bigint, OUT trust bigint)
LANGUAGE plpgsql AS $$
BEGIN
    SELECT parallax.position_clock(), head,
        (SELECT value FROM parallax.counters WHERE name = 'cluster'),
        (SELECT value FROM parallax.counters WHERE name = 'trust')
    INTO clock, feed_head, cluster, trust FROM parallax.feed_state;
END $$;

-- Evidence and rollups. `part` numbers the time partitions since the Unix epoch.

-- A chunk of one lane's batches. `position` and `received_ms` are the highest in the chunk.
CREATE TABLE parallax.evidence (
    part bigint,
    position bigint,
    received_ms bigint NOT NULL,
    lane int,
    body bytea NOT NULL,
    PRIMARY KEY (part, lane, position)
) PARTITION BY LIST (part);
ALTER TABLE parallax.evidence ALTER body SET STORAGE EXTERNAL;

CREATE TABLE parallax.rollup_progress (
    hour bigint,
    level text,
    lane int,
    position bigint NOT NULL,
    PRIMARY KEY (hour, level, lane)
);

-- A block of one lane's rollups for one period. The rollups of `monitors[i]` are the bytes of `body`
-- from `offsets[i]` to `offsets[i + 1]`.
CREATE TABLE parallax.rollups_minute (
    part bigint,
    begin_s bigint,
    id bigserial,
    lane int,
    monitors text[] NOT NULL,
    offsets int[] NOT NULL,
    body bytea NOT NULL,
    PRIMARY KEY (part, lane, begin_s, id)
) PARTITION BY LIST (part);
ALTER TABLE parallax.rollups_minute ALTER body SET STORAGE EXTERNAL;
CREATE TABLE parallax.rollups_hour (LIKE parallax.rollups_minute INCLUDING ALL) PARTITION BY LIST (part);
CREATE TABLE parallax.rollups_day (LIKE parallax.rollups_minute INCLUDING ALL) PARTITION BY LIST (part);

CREATE VIEW parallax.partitions AS
SELECT parent.relname::text AS parent, substring(child.relname FROM '\d+$')::bigint AS part,
    child.oid::regclass AS relation
FROM pg_inherits JOIN pg_class parent ON parent.oid = inhparent JOIN pg_class child ON child.oid = inhrelid
WHERE parent.relnamespace = 'parallax'::regnamespace AND parent.relkind = 'p';

-- Creates a partition unless it exists. Attaching a table does not block readers and writers,
-- whereas CREATE TABLE ... PARTITION OF would.
CREATE FUNCTION parallax.add_partition(parent_name text, number bigint) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    child text := parent_name || '_' || number;
BEGIN
    EXECUTE format('LOCK ONLY parallax.%I IN SHARE UPDATE EXCLUSIVE MODE', parent_name);
    IF EXISTS (SELECT FROM parallax.partitions WHERE parent = parent_name AND part = number) THEN
        RETURN;
    END IF;
    EXECUTE format(
        'CREATE TABLE parallax.%I (LIKE parallax.%I INCLUDING ALL) WITH (toast_tuple_target = 8160)',
        child, parent_name
    );
    EXECUTE format(
        'ALTER TABLE parallax.%I ATTACH PARTITION parallax.%I FOR VALUES IN (%s)',
        parent_name, child, number
    );
END $$;

-- Drops the oldest partition below `bound`, and returns whether there was one. Writers queue behind
-- the lock request, so the wait is short.
CREATE FUNCTION parallax.drop_partition(parent_name text, bound bigint) RETURNS boolean
LANGUAGE plpgsql SET lock_timeout = '500ms' AS $$
DECLARE
    oldest bigint;
BEGIN
    SELECT min(part) INTO oldest FROM parallax.partitions WHERE parent = parent_name AND part < bound;
    IF oldest IS NULL THEN RETURN false; END IF;
    EXECUTE format('DROP TABLE IF EXISTS parallax.%I', parent_name || '_' || oldest);
    RETURN true;
END $$;

-- Advances the rollup progress of a lane, or fails if it is not at `previous`.
CREATE FUNCTION parallax.advance_rollups(
    of_hour bigint, of_level text, of_lane int, previous bigint, through bigint
) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    -- The commit need not wait for the disk. If a crash loses it, the progress is lost with the
    -- rollups, and the same evidence is rolled up again.
    SET LOCAL synchronous_commit = off;
    UPDATE parallax.rollup_progress SET position = through
    WHERE hour = of_hour AND level = of_level AND lane = of_lane AND position = previous;
    IF NOT FOUND AND previous = 0 THEN
        INSERT INTO parallax.rollup_progress VALUES (of_hour, of_level, of_lane, through)
        ON CONFLICT DO NOTHING;
    END IF;
    IF NOT FOUND THEN
        RAISE 'the evidence is already rolled up' USING ERRCODE = 'PX002';
    END IF;
END $$;
