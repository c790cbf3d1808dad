-- From this version, stored latency windows can have parts. No table changes.

-- The releases of schema 1 served no status page on `http-listen`. The coordinator keeps their pages
-- off that port, and needs to know that there may be some. A database that was never used has no key.
INSERT INTO parallax.counters (name)
SELECT 'used with schema 1' FROM parallax.schema_info WHERE key_id <> 'importing';
