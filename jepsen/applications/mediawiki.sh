# Installs a wiki, edits pages concurrently, and finds them by category, link and full-text search.
# apt: mediawiki=1:1.39.* php8.2-cli php8.2-common php8.2-pgsql php8.2-intl php8.2-mbstring php8.2-xml
# isolation: read committed
echo "extension_dir = $(echo "$PREFIX"/usr/lib/php/2*)" >php.ini
printf 'extension = %s\n' ctype dom fileinfo iconv intl mbstring pgsql tokenizer xml xmlreader >>php.ini
export PHPRC=$PWD PHP_INI_SCAN_DIR= MW_CONFIG_FILE=$PWD/LocalSettings.php
wiki=$PREFIX/usr/share/mediawiki
run() { php8.2 "$wiki/maintenance/$1.php" "${@:2}"; }

run install --dbtype postgres --dbserver "$PGHOST" --dbport "$PGPORT" --dbname "$PGDATABASE" --dbuser "$PGUSER" --confpath . \
  --server "http://127.0.0.1:$HTTP_PORT" --scriptpath '' --pass a-long-test-password Fruit Ann
echo "\$wgPingback = false; \$wgCacheDirectory = '$PWD'; \$wgDBerrorLog = '$PWD/errors';" >>LocalSettings.php
run update --quick

edit() { run edit "Pear $BASHPID" <<<'Ripe pears grow in the [[Orchard]]. [[Category:Fruit]]'; }
run edit Orchard <<<'Trees'
three edit
run moveBatch <<<'Orchard|Garden'
run runJobs

serve /api.php php8.2 -S "127.0.0.1:$HTTP_PORT" -t "$wiki"
query() { http "/api.php?format=json&formatversion=2&action=query&$1" | jq -c ".query | $2"; }
equal "$(query 'list=categorymembers&cmtitle=Category:Fruit' '.categorymembers | length')" 3
equal "$(query 'list=backlinks&bltitle=Garden&blredirect=1' '.backlinks[0].redirlinks | length')" 3
equal "$(query 'list=search&srwhat=text&srsearch=ripe' '.search | length')" 3
equal "$(query 'list=recentchanges&rclimit=1' '.recentchanges[0].type')" '"log"'
run updateSpecialPages
[[ ! -s errors ]] || { cat errors; false; }
