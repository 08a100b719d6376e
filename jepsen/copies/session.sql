-- The statements that give a new session the state of this one, if they run in sorted order.
SELECT format('/* %s */ SELECT set_config(%L, %L, false)', stage, name, current_setting(name, true))
FROM (
    SELECT 1, name FROM pg_catalog.pg_settings WHERE source = 'session' AND name NOT LIKE 'transaction%'
    UNION ALL SELECT 1, unnest(string_to_array(:names, ' '))
    -- Under postgresql_version = 15, pg_settings omits event_triggers.
    UNION ALL VALUES (1, 'event_triggers'), (3, 'session_authorization'), (4, 'role')
) AS settings (stage, name)
WHERE current_setting(name, true) IS NOT NULL
UNION ALL
SELECT '/* 2 */ ' || statement FROM pg_catalog.pg_prepared_statements WHERE from_sql AND statement NOT LIKE '%;_%'
