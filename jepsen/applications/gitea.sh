# Creates a repository, opens issues concurrently, and closes one.
# conda: gitea=1.25.5
export GITEA_WORK_DIR=$PWD USER=$(id -un)
mkdir -p custom/conf
cat >custom/conf/app.ini <<END
I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
[database]
DB_TYPE = postgres
HOST = $PGHOST:$PGPORT
NAME = $PGDATABASE
USER = $PGUSER
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = $HTTP_PORT
DISABLE_SSH = true
OFFLINE_MODE = true
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false
END
gitea migrate
gitea admin user create --username ann --password test-password --email ann@example.com --admin
serve /api/healthz gitea web

call() { http "/api/v1$1" -u ann:test-password "${@:2}"; }
call /user/repos -d '{"name": "fruit", "auto_init": true, "readme": "Default"}'
three call /repos/ann/fruit/issues -d '{"title": "Pears"}'
call /repos/ann/fruit/issues/1/comments -d '{"body": "Ripe"}'
call /repos/ann/fruit/issues/2 -X PATCH -d '{"state": "closed"}'
equal "$(call /repos/ann/fruit/issues | jq -c 'map([.number, .comments]) | sort')" '[[1,1],[3,0]]'
