-- A location is a point in three dimensions, measured from the center of the Earth.

CREATE FUNCTION earth() RETURNS float8 IMMUTABLE STRICT PARALLEL SAFE
RETURN float8 '6378168';

CREATE DOMAIN earth AS cube
    CONSTRAINT not_point CHECK (cube_is_point(VALUE))
    CONSTRAINT not_3d CHECK (cube_dim(VALUE) < 4)
    CONSTRAINT on_surface CHECK (abs((VALUE <-> '(0)'::cube) - earth()) < earth() * 1e-6);

-- From the length of a chord to that of its arc, and back.
CREATE FUNCTION sec_to_gc(float8) RETURNS float8 IMMUTABLE STRICT PARALLEL SAFE
RETURN 2 * earth() * asin(least(greatest($1 / (2 * earth()), 0), 1));

CREATE FUNCTION gc_to_sec(float8) RETURNS float8 IMMUTABLE STRICT PARALLEL SAFE
RETURN 2 * earth() * sin(least(greatest($1 / (2 * earth()), 0), pi() / 2));

CREATE FUNCTION ll_to_earth(float8, float8) RETURNS earth IMMUTABLE STRICT PARALLEL SAFE
RETURN cube(ARRAY[
    earth() * cos(radians($1)) * cos(radians($2)),
    earth() * cos(radians($1)) * sin(radians($2)),
    earth() * sin(radians($1))
]);

CREATE FUNCTION latitude(earth) RETURNS float8 IMMUTABLE STRICT PARALLEL SAFE
RETURN degrees(asin(least(greatest($1 ~> 5, -earth()), earth()) / earth()));

CREATE FUNCTION longitude(earth) RETURNS float8 IMMUTABLE STRICT PARALLEL SAFE
RETURN degrees(atan2($1 ~> 3, $1 ~> 1));

CREATE FUNCTION earth_distance(earth, earth) RETURNS float8 IMMUTABLE STRICT PARALLEL SAFE
RETURN sec_to_gc($1 <-> $2);

CREATE FUNCTION earth_box(earth, float8) RETURNS cube IMMUTABLE STRICT PARALLEL SAFE
RETURN cube_enlarge($1, gc_to_sec($2), 3);

-- The haversine formula, for points of longitude and latitude.
CREATE FUNCTION geo_distance(point, point) RETURNS float8 IMMUTABLE STRICT PARALLEL SAFE
RETURN 2 * 3958.747716 * asin(least(1, sqrt(
    sin(radians($1[1] - $2[1]) / 2) ^ 2 + cos(radians($1[1])) * cos(radians($2[1])) * sin(radians($1[0] - $2[0]) / 2) ^ 2
)));

CREATE OPERATOR <@> (FUNCTION = geo_distance, LEFTARG = point, RIGHTARG = point, COMMUTATOR = <@>);
