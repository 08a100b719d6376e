-- Writes that fit any table, each followed by a check of its indexes and constraints. The first is only the check.
SELECT format(template || 'CHECK TABLE %1$s', :table, columns, updatable)
FROM (
    SELECT string_agg(quote_ident(attname), ', ' ORDER BY attnum),
        string_agg(format('%1$I = %1$I', attname), ', ' ORDER BY attnum) FILTER (WHERE attidentity <> 'a')
    FROM pg_catalog.pg_attribute
    WHERE attrelid = :table::regclass AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
) AS lists (columns, updatable), unnest(ARRAY[
    '',
    'INSERT INTO %1$s DEFAULT VALUES; ',
    'UPDATE %1$s SET %3$s; ',
    'INSERT INTO %1$s (%2$s) OVERRIDING SYSTEM VALUE SELECT %2$s FROM %1$s LIMIT 100; ',
    'WITH gone AS (DELETE FROM %1$s RETURNING %2$s) INSERT INTO %1$s (%2$s) OVERRIDING SYSTEM VALUE SELECT * FROM gone LIMIT 100; '
]) AS template
