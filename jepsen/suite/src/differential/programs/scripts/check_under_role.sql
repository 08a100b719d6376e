-- The shrinker tries a candidate that keeps `\check` and lacks RESET ROLE, and must go on after it.
CREATE ROLE jepsen_ann; CREATE TABLE t (id int);
SET ROLE jepsen_ann;
RESET ROLE;
SELECT 1;
SELECT 2;
\check;
SET app.tenant = 'a';
SELECT 3;
SELECT current_setting('app.tenant') /*meridian || 'b'*/;
