-- A column of every built-in type, an array of each, and index keys in both directions.
set timezone = 'UTC';
create table scalars (id int primary key,
  c_bool bool, c_int2 int2, c_int4 int4, c_int8 int8, c_float4 float4, c_float8 float8, c_numeric numeric,
  c_money money, c_text text, c_varchar varchar, c_bpchar char(8), c_name name, c_char "char", c_bytea bytea,
  c_date date, c_time time, c_timetz timetz, c_timestamp timestamp, c_timestamptz timestamptz, c_interval interval,
  c_uuid uuid, c_json json, c_jsonb jsonb, c_jsonpath jsonpath, c_xml xml, c_inet inet, c_cidr cidr,
  c_macaddr macaddr, c_macaddr8 macaddr8, c_bit bit(9), c_varbit varbit, c_tsvector tsvector, c_tsquery tsquery,
  c_pg_lsn pg_lsn, c_tid tid, c_point point, c_lseg lseg, c_box box, c_path path, c_polygon polygon, c_line line,
  c_circle circle, c_int4range int4range, c_int8range int8range, c_numrange numrange, c_daterange daterange,
  c_tsrange tsrange, c_tstzrange tstzrange, c_int4multirange int4multirange, c_int8multirange int8multirange,
  c_nummultirange nummultirange, c_datemultirange datemultirange, c_tsmultirange tsmultirange,
  c_tstzmultirange tstzmultirange, c_oid oid, c_xid xid, c_regclass regclass, c_regtype regtype, c_regproc regproc,
  c_regprocedure regprocedure, c_regoperator regoperator, c_regnamespace regnamespace, c_regrole regrole,
  c_regconfig regconfig, c_int2vector int2vector, c_oidvector oidvector);
insert into scalars values (1,
  'true', '300', '300', '4328719365', '1.1', '1.1', '12.50', '12.34', 'Größe', 'Größe', 'Größe', 'Größe', 'r',
  '\x0001ff', '2026-01-02', '03:04:05.678', '03:04:05.678+02', '2026-01-02 03:04:05.678+02',
  '2026-01-02 03:04:05.678+02', '1 year 2 days 03:04:05.678', '00112233-4455-6677-8899-aabbccddeeff',
  '{"bb":[1.50,null,true,false],"c":{"d":"é"}}', '{"bb":[1.50,null,true,false],"c":{"d":"é"}}',
  'strict $.a[*] ? (@ > 1)', '<a>b</a>', '192.0.2.1/24', '192.0.2.0/24', '08:00:2b:01:02:03',
  '08:00:2b:01:02:03:04:05', '101000001', '101000001', 'cat:1A,2B,3C,4 dog', 'cat:AB & !dog:* | a <2> b',
  '16/B374D848', '(1,2)', '(1,2.5)', '((1,2),(3,4))', '((1,2),(3,4))', '[(1,2),(3,4)]', '((0,0),(1,2),(3,0))',
  '{1,2,3}', '<(1,2),3>', '[1,5)', '[1,5)', '[1,5)', '[2026-01-02,2026-02-03]', '[2026-01-02,2026-02-03]',
  '[2026-01-02,2026-02-03]', '{[1,3),[5,)}', '{[1,3),[5,)}', '{[1,3),[5,)}',
  '{(,2026-01-02),[2026-02-03,2026-03-04]}', '{(,2026-01-02),[2026-02-03,2026-03-04]}',
  '{(,2026-01-02),[2026-02-03,2026-03-04]}', '4000000000', '4000000000', 'pg_class', 'integer', 'now', 'lower(text)',
  '96', 'public', 'postgres', 'english', '1 2', '1 2');
insert into scalars (id) values (2);
create table arrays as select id,
  array[c_bool, null] as a_bool, array[c_int2, null] as a_int2, array[c_int4, null] as a_int4,
  array[c_int8, null] as a_int8, array[c_float4, null] as a_float4, array[c_float8, null] as a_float8,
  array[c_numeric, null] as a_numeric, array[c_money, null] as a_money, array[c_text, null] as a_text,
  array[c_varchar, null] as a_varchar, array[c_bpchar, null] as a_bpchar, array[c_name, null] as a_name,
  array[c_char, null] as a_char, array[c_bytea, null] as a_bytea, array[c_date, null] as a_date,
  array[c_time, null] as a_time, array[c_timetz, null] as a_timetz, array[c_timestamp, null] as a_timestamp,
  array[c_timestamptz, null] as a_timestamptz, array[c_interval, null] as a_interval, array[c_uuid, null] as a_uuid,
  array[c_json, null] as a_json, array[c_jsonb, null] as a_jsonb, array[c_jsonpath, null] as a_jsonpath,
  array[c_xml, null] as a_xml, array[c_inet, null] as a_inet, array[c_cidr, null] as a_cidr,
  array[c_macaddr, null] as a_macaddr, array[c_macaddr8, null] as a_macaddr8, array[c_bit, null] as a_bit,
  array[c_varbit, null] as a_varbit, array[c_tsvector, null] as a_tsvector, array[c_tsquery, null] as a_tsquery,
  array[c_pg_lsn, null] as a_pg_lsn, array[c_tid, null] as a_tid, array[c_point, null] as a_point,
  array[c_lseg, null] as a_lseg, array[c_box, null] as a_box, array[c_path, null] as a_path,
  array[c_polygon, null] as a_polygon, array[c_line, null] as a_line, array[c_circle, null] as a_circle,
  array[c_int4range, null] as a_int4range, array[c_int8range, null] as a_int8range,
  array[c_numrange, null] as a_numrange, array[c_daterange, null] as a_daterange, array[c_tsrange, null] as a_tsrange,
  array[c_tstzrange, null] as a_tstzrange, array[c_int4multirange, null] as a_int4multirange,
  array[c_int8multirange, null] as a_int8multirange, array[c_nummultirange, null] as a_nummultirange,
  array[c_datemultirange, null] as a_datemultirange, array[c_tsmultirange, null] as a_tsmultirange,
  array[c_tstzmultirange, null] as a_tstzmultirange, array[c_oid, null] as a_oid, array[c_xid, null] as a_xid,
  array[c_regclass, null] as a_regclass, array[c_regtype, null] as a_regtype, array[c_regproc, null] as a_regproc,
  array[c_regprocedure, null] as a_regprocedure, array[c_regoperator, null] as a_regoperator,
  array[c_regnamespace, null] as a_regnamespace, array[c_regrole, null] as a_regrole,
  array[c_regconfig, null] as a_regconfig, array[c_int2vector, null] as a_int2vector,
  array[c_oidvector, null] as a_oidvector
  from scalars;
create index on scalars (
  c_bool, c_int2, c_int4, c_int8, c_float4, c_float8, c_numeric, c_money, c_text, c_varchar, c_bpchar, c_name, c_char,
  c_bytea, c_date, c_time, c_timetz, c_timestamp, c_timestamptz, c_interval, c_uuid, c_jsonb, c_inet, c_cidr,
  c_macaddr, c_macaddr8, c_bit, c_varbit);
create index on scalars (
  c_bool desc, c_int2 desc, c_int4 desc, c_int8 desc, c_float4 desc, c_float8 desc, c_numeric desc, c_money desc,
  c_text desc, c_varchar desc, c_bpchar desc, c_name desc, c_char desc, c_bytea desc, c_date desc, c_time desc,
  c_timetz desc, c_timestamp desc, c_timestamptz desc, c_interval desc, c_uuid desc, c_jsonb desc, c_inet desc,
  c_cidr desc, c_macaddr desc, c_macaddr8 desc, c_bit desc, c_varbit desc);
create index on scalars (
  c_tsvector, c_tsquery, c_pg_lsn, c_tid, c_int4range, c_int8range, c_numrange, c_daterange, c_tsrange, c_tstzrange,
  c_int4multirange, c_int8multirange, c_nummultirange, c_datemultirange, c_tsmultirange, c_tstzmultirange, c_oid,
  c_regclass, c_regtype, c_regproc, c_regprocedure, c_regoperator, c_regnamespace, c_regrole, c_regconfig,
  c_int2vector, c_oidvector);
create index on scalars (
  c_tsvector desc, c_tsquery desc, c_pg_lsn desc, c_tid desc, c_int4range desc, c_int8range desc, c_numrange desc,
  c_daterange desc, c_tsrange desc, c_tstzrange desc, c_int4multirange desc, c_int8multirange desc,
  c_nummultirange desc, c_datemultirange desc, c_tsmultirange desc, c_tstzmultirange desc, c_oid desc,
  c_regclass desc, c_regtype desc, c_regproc desc, c_regprocedure desc, c_regoperator desc, c_regnamespace desc,
  c_regrole desc, c_regconfig desc, c_int2vector desc, c_oidvector desc);
create index on arrays (a_int4, a_text desc);
create index on arrays using gin (a_int4, a_text);
create index on scalars using gin (c_tsvector);
create index on scalars using gin (c_jsonb);
analyze scalars;
