select id, length(j::text) from searched order by id;
