-- Describes the objects that are not part of a table. A row is a name and a value, or a query that returns such a row.
SELECT concat('schema ', nspname), concat_ws(' ', nspowner::regrole, nspacl)
FROM pg_namespace WHERE oid >= 16384 AND nspname <> 'public' AND nspname NOT LIKE 'pg\_%';

SELECT concat('extension ', extname), extnamespace::regnamespace FROM pg_extension WHERE extname <> 'plpgsql';

-- Loading a dump binds a view to the casts that were created after it. PostgreSQL's text does not show that, so a view that
-- uses the functions of casts is described by those.
SELECT concat('view ', c.oid::regclass), coalesce(functions, pg_get_viewdef(c.oid))
FROM pg_class c LEFT JOIN (
    SELECT ev_class, string_agg(DISTINCT castfunc::regprocedure::text, ', ') AS functions
    FROM pg_cast JOIN pg_depend ON refobjid = castfunc JOIN pg_rewrite r ON r.oid = objid
    WHERE castfunc >= 16384 GROUP BY ev_class
) casts ON ev_class = c.oid
WHERE c.oid >= 16384 AND relkind IN ('v', 'm');

SELECT concat('sequence ', seqrelid::regclass), concat_ws(' ', seqtypid::regtype, seqstart, seqincrement, seqmin, seqmax, seqcache, seqcycle)
FROM pg_sequence;

SELECT format('SELECT %L, (last_value, is_called) FROM %s', concat('position of ', seqrelid::regclass), seqrelid::regclass)
FROM pg_sequence WHERE seqcache = 1;

SELECT concat('owner of ', seqrelid::regclass), refobjid::regclass
FROM pg_sequence JOIN pg_depend ON objid = seqrelid AND classid = 'pg_class'::regclass WHERE deptype IN ('a', 'i');

SELECT concat('routine ', oid::regprocedure),
    concat_ws(' ', proowner::regrole, proacl, CASE WHEN prokind <> 'a' THEN pg_get_functiondef(oid) END)
FROM pg_proc WHERE oid >= 16384 AND prolang NOT IN (SELECT oid FROM pg_language WHERE lanname = 'c');

SELECT concat('aggregate ', aggfnoid::oid::regprocedure), concat_ws(' ', aggtransfn, aggfinalfn, aggtranstype::regtype, agginitval)
FROM pg_aggregate WHERE aggfnoid::oid >= 16384;

SELECT concat('type ', oid::regtype),
    concat_ws(' ', typtype, typowner::regrole, typacl, format_type(typbasetype, typtypmod), typnotnull, pg_get_expr(typdefaultbin, 0))
FROM pg_type WHERE oid >= 16384 AND typtype IN ('d', 'e', 'r', 'm');

SELECT concat('labels of ', enumtypid::regtype), array_agg(enumlabel ORDER BY enumsortorder) FROM pg_enum GROUP BY enumtypid;

SELECT concat_ws(' ', 'collation', collnamespace::regnamespace, collname), concat_ws(' ', collprovider, collisdeterministic, collcollate, colliculocale)
FROM pg_collation WHERE oid >= 16384;

SELECT concat('operator ', oid::regoperator), concat_ws(' ', oprcode, oprcom::regoperator, oprnegate::regoperator)
FROM pg_operator WHERE oid >= 16384;

SELECT concat_ws(' ', 'cast', castsource::regtype, casttarget::regtype), concat_ws(' ', castfunc::regprocedure, castcontext, castmethod)
FROM pg_cast WHERE oid >= 16384;

SELECT concat_ws(' ', 'statistics', stxnamespace::regnamespace, stxname), pg_get_statisticsobjdef(oid) FROM pg_statistic_ext;

SELECT concat('text search configuration ', mapcfg::regconfig),
    string_agg(concat(maptokentype, mapdict::regdictionary), ' ' ORDER BY maptokentype, mapseqno)
FROM pg_ts_config_map WHERE mapcfg >= 16384 GROUP BY mapcfg;

SELECT concat('text search dictionary ', oid::regdictionary), dictinitoption FROM pg_ts_dict WHERE oid >= 16384;

SELECT concat_ws(' ', 'default privileges', defaclrole::regrole, defaclnamespace::regnamespace, defaclobjtype), defaclacl
FROM pg_default_acl;

SELECT concat_ws(' ', 'comments in', classoid::regclass, CASE WHEN classoid = 'pg_class'::regclass THEN objoid::regclass END),
    string_agg(description, ', ' ORDER BY objsubid, description COLLATE "C")
FROM pg_description WHERE objoid >= 16384 AND description <> 'standard public schema' GROUP BY 1;
