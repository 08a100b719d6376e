select id, edits, length(body), md5(body) from documents order by id;
select level, count(*), sum(id) from readings group by 1 order by 1;
