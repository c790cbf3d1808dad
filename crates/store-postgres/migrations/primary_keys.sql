-- Gives the two tables that have one row a primary key. PostgreSQL does not update a published table
-- without one. No program can tell the difference, so the schema's version stays the same.
--
-- A subscriber may still have the tables without these keys. It can follow because no column is
-- added and the whole row identifies it.

-- The replicas' statements queue behind a waiting lock request, and a backup holds its locks for long.
SET LOCAL lock_timeout = '1s';

DO $$ BEGIN
    IF NOT EXISTS (SELECT FROM pg_index WHERE indrelid = 'parallax.schema_info'::regclass AND indisprimary) THEN
        ALTER TABLE parallax.schema_info ADD PRIMARY KEY (version), REPLICA IDENTITY FULL;
    END IF;
    -- Only an import changes this column, so the frequent updates do not touch the index.
    IF NOT EXISTS (SELECT FROM pg_index WHERE indrelid = 'parallax.feed_state'::regclass AND indisprimary) THEN
        ALTER TABLE parallax.feed_state ADD PRIMARY KEY (reserved_through), REPLICA IDENTITY FULL;
    END IF;
END $$;

SET LOCAL lock_timeout TO DEFAULT;
