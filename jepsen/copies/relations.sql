-- Describes one table or, for NULL, all relations. A row is a name and a value, or a query that returns such a row.
SELECT format('SELECT %L, string_agg(line, '' '' ORDER BY line COLLATE "C") FROM (SELECT concat(ROW(t.*)) FROM %s %s t) lines (line)',
    concat('rows of ', oid::regclass), CASE WHEN relkind <> 'p' THEN 'ONLY' END, oid::regclass)
FROM pg_class
WHERE oid >= 16384 AND oid = coalesce(:table::regclass, oid) AND relkind IN ('r', 'p', 'm') AND relispopulated;

SELECT concat('relation ', oid::regclass), concat_ws(' ', relkind, relpersistence, relowner::regrole, relacl, reloptions,
    relrowsecurity, relforcerowsecurity, relreplident, pg_get_partkeydef(oid), pg_get_expr(relpartbound, oid))
FROM pg_class
WHERE oid >= 16384 AND oid = coalesce(:table::regclass, oid) AND relkind NOT IN ('i', 'I', 't');

SELECT concat('columns of ', attrelid::regclass), string_agg(concat_ws(' ', attname, format_type(atttypid, atttypmod),
    collname, attnotnull, attidentity, attgenerated, attacl), ', ' ORDER BY attnum)
FROM pg_attribute JOIN pg_class c ON c.oid = attrelid LEFT JOIN pg_collation l ON l.oid = attcollation
WHERE attrelid >= 16384 AND attrelid = coalesce(:table::regclass, attrelid) AND attnum > 0 AND NOT attisdropped
    AND relkind IN ('r', 'p', 'm', 'v', 'c')
GROUP BY attrelid;

SELECT concat('defaults of ', adrelid::regclass), string_agg(pg_get_expr(adbin, adrelid), ', ' ORDER BY adnum)
FROM pg_attrdef WHERE adrelid = coalesce(:table::regclass, adrelid) GROUP BY adrelid;

SELECT concat('parents of ', inhrelid::regclass), string_agg(inhparent::regclass::text, ', ' ORDER BY inhseqno)
FROM pg_inherits WHERE inhrelid = coalesce(:table::regclass, inhrelid) GROUP BY inhrelid;

SELECT concat_ws(' ', CASE contype WHEN 'f' THEN 'foreign key' ELSE 'constraint' END, conname, conrelid::regclass, contypid::regtype),
    pg_get_constraintdef(oid)
FROM pg_constraint WHERE oid >= 16384 AND conrelid = coalesce(:table::regclass, conrelid);

SELECT concat('index ', indexrelid::regclass), concat_ws(' ', pg_get_indexdef(indexrelid), indisvalid, indisclustered)
FROM pg_index WHERE indrelid >= 16384 AND indrelid = coalesce(:table::regclass, indrelid) AND indrelid::regclass::text NOT LIKE 'pg_toast.%';

SELECT concat_ws(' ', 'trigger', tgname, tgrelid::regclass), concat_ws(' ', pg_get_triggerdef(oid), tgenabled)
FROM pg_trigger WHERE tgrelid = coalesce(:table::regclass, tgrelid) AND NOT tgisinternal;

SELECT concat_ws(' ', 'policy', polname, polrelid::regclass),
    concat_ws(' ', polcmd, polpermissive, polroles::regrole[], pg_get_expr(polqual, polrelid), pg_get_expr(polwithcheck, polrelid))
FROM pg_policy WHERE polrelid = coalesce(:table::regclass, polrelid);
