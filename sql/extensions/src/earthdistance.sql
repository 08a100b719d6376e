-- Distances on a sphere, as the PostgreSQL 15 manual describes them under "earthdistance".
--
-- Applications depend on the names, on the two radii, and on the rounding of locations that they have stored.
-- Parameters have no names, because CREATE OR REPLACE FUNCTION could not change them.

-- Points are (longitude, latitude) in degrees, and their distances are in statute miles. With hav(x) = sin(x / 2)^2,
-- the angle between two points satisfies
--
--     hav(angle) = hav(difference in latitude) + cos(one latitude) * cos(the other) * hav(difference in longitude)
--
-- Rounding can take the right side above 1 for opposite points.
CREATE FUNCTION geo_distance(point, point) RETURNS float8 IMMUTABLE STRICT PARALLEL SAFE
RETURN 3958.747716 * (2 * asin(least(1, sqrt(
    sin(radians($1[1] - $2[1]) / 2) ^ 2
    + cos(radians($1[1])) * cos(radians($2[1])) * sin(radians($1[0] - $2[0]) / 2) ^ 2
))));

CREATE OPERATOR <@> (FUNCTION = geo_distance, LEFTARG = point, RIGHTARG = point, COMMUTATOR = <@>);

-- Everything below measures in the unit of this radius, meters. Users replace the function to change the unit.
CREATE FUNCTION earth() RETURNS float8 IMMUTABLE STRICT PARALLEL SAFE
RETURN 6378168::float8;

-- A location is a vector from the center, whose length is within a millionth of the radius.
--
--     axis   points to                  read with
--     x      latitude 0, longitude 0    ~> 1
--     y      latitude 0, longitude 90   ~> 3
--     z      the north pole             ~> 5
CREATE DOMAIN earth AS cube
    CONSTRAINT not_point CHECK (cube_is_point(VALUE))
    CONSTRAINT not_3d CHECK (cube_dim(VALUE) < 4)
    CONSTRAINT on_surface CHECK (abs(earth() - (VALUE <-> '(0, 0, 0)'::cube)) < 1e-6 * earth());

-- The circle of latitude $1 has the radius earth() * cos($1), and longitude $2 is an angle on that circle.
CREATE FUNCTION ll_to_earth(float8, float8) RETURNS earth IMMUTABLE STRICT PARALLEL SAFE
RETURN cube(ARRAY[
    cos(radians($2)) * (earth() * cos(radians($1))),
    sin(radians($2)) * (earth() * cos(radians($1))),
    earth() * sin(radians($1))
]);

CREATE FUNCTION longitude(earth) RETURNS float8 IMMUTABLE STRICT PARALLEL SAFE
RETURN degrees(atan2($1 ~> 3, $1 ~> 1));

-- Near a pole, the domain's tolerance lets z exceed the radius.
CREATE FUNCTION latitude(earth) RETURNS float8 IMMUTABLE STRICT PARALLEL SAFE
RETURN degrees(asin(greatest(-1, least(1, ($1 ~> 5) / earth()))));

-- Cubes measure straight lines. On a unit sphere, an angle between 0 and pi spans an arc of the same length, and a
-- chord of 2 * sin(angle / 2). Both conversions scale to that sphere, clamp to the possible lengths, and scale back.
CREATE FUNCTION gc_to_sec(float8) RETURNS float8 IMMUTABLE STRICT PARALLEL SAFE
RETURN earth() * (2 * sin(least(greatest($1 / earth(), 0), pi()) / 2));

CREATE FUNCTION sec_to_gc(float8) RETURNS float8 IMMUTABLE STRICT PARALLEL SAFE
RETURN earth() * (2 * asin(least(greatest($1 / earth(), 0), 2) / 2));

CREATE FUNCTION earth_distance(earth, earth) RETURNS float8 IMMUTABLE STRICT PARALLEL SAFE
RETURN sec_to_gc($1 <-> $2);

-- Within the distance $2, no coordinate changes by more than the chord. The box also contains some farther locations.
CREATE FUNCTION earth_box(earth, float8) RETURNS cube IMMUTABLE STRICT PARALLEL SAFE
RETURN cube_enlarge($1, gc_to_sec($2), 3);
