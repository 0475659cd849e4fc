#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# A throw-away SQL server for tests: a free loopback port, a folder of its own, nothing synced.
#
#   sql_server.sh start KIND DIR [--owner PID] [server option ...]
#       KIND is mariadb, mysql (Oracle's), postgres, or PostgreSQL behind a pool: pgbouncer-session, pgbouncer-transaction.
#       Make DIR, start a server in it and print (also into DIR/env):
#         URL=...        an ordinary user "drover" who owns the database "drover"; through the pool, if there is one
#         ADMIN_URL=...  the superuser; this and the rest are of the server itself
#         PORT=... SOCKET=... (the folder, for PostgreSQL) PID=...
#         CLIENT=...     the server's own shell
#         DIALECT=...    mariadb (also for MySQL) or postgres
#       With --owner the server stops and DIR goes away when that process ends.
#   sql_server.sh check KIND    if KIND is not installed, print why and fail
#   sql_server.sh halt DIR      stop the server orderly, keep DIR
#   sql_server.sh crash DIR     kill the server at once, keep DIR
#   sql_server.sh again DIR     start it once more on the same port; crash and again also take DIR/pool
#   sql_server.sh stop DIR      stop it and remove DIR (harmless when there is none)
#
# SQL_SERVER_TEMPLATES names a folder where an empty data directory of each kind is kept and copied from.
# SQL_SERVER_QUICK_LOGIN=1 makes a login to PostgreSQL cheaper than in production, so benchmarks do not set it.
# Run by root, the servers run as an ordinary user (SQL_SERVER_USER, else "nobody"). MySQL stays root.
# SQL_SERVER_POSTGRES and SQL_SERVER_MARIADB name the folders of other servers than the system's.
set -euo pipefail

self=$(readlink -f "$0")
. "$(dirname "$self")/process.sh"
password='dr@ver:1/2%'
password_url='dr%40ver%3A1%2F2%25'
# The same password as PostgreSQL stores it, but hashed once instead of 4,096 times.
quick_password='SCRAM-SHA-256$1:ZHJvdmVyLXRlc3Qtc2FsdA==$N4RV9TyhAIsFU/jRSDOdhKfu+3Xoik84/BL9tckrlU4=:mOOFTtWQ2xAc/ajGOSjlx/SdS26fbp732Ld9EjH6J+Y='
wait_tenths_max=3000
mariadb_base=${SQL_SERVER_MARIADB:+${SQL_SERVER_MARIADB%/*}}

say() { echo "sql_server.sh: $*" >&2; }
die() { say "$*"; exit 1; }

as_user=()
server_user=
if [ "$(id -u)" = 0 ]; then
    server_user=${SQL_SERVER_USER:-nobody}
    id "$server_user" >/dev/null 2>&1 || die "there is no user '$server_user'; set SQL_SERVER_USER"
    as_user=(setpriv --reuid "$(id -u "$server_user")" --regid "$(id -g "$server_user")" --clear-groups)
fi

find_program() { # name, folders to look in first ...
    local name=$1 folder
    shift
    for folder in "$@"; do
        [ -x "$folder/$name" ] && { echo "$folder/$name"; return; }
    done
    command -v "$name" || die "$name is not installed"
}

pg_folders() { # newest version first
    find /usr/lib/postgresql -maxdepth 2 -name bin 2>/dev/null | sort -t/ -k5,5nr
}

pg_program() {
    # shellcheck disable=SC2046
    find_program "$1" ${SQL_SERVER_POSTGRES:+"$SQL_SERVER_POSTGRES"} $(pg_folders)
}

mysql_folder() { "$(dirname "$self")/conda.sh" bin mysql; }

client_of() { # kind
    case $1 in
    mariadb) find_program mariadb /usr/bin ;;
    mysql) echo "$(mysql_folder)/mysql" ;;
    postgres) pg_program psql ;;
    esac
}

check() { # kind
    local reason
    case $1 in
    mariadb | postgres) ;;
    mysql) reason=$(mysql_folder) || { echo "$reason"; return 1; } ;;
    pgbouncer-session | pgbouncer-transaction)
        PATH=$PATH:/usr/sbin command -v pgbouncer >/dev/null ||
            { echo "PgBouncer is not installed; install the package pgbouncer"; return 1; }
        ;;
    *) die "unknown kind '$1'; use mariadb, mysql, postgres, pgbouncer-session or pgbouncer-transaction" ;;
    esac
}

is_running() { # dir
    local server
    { read -r server <"$1/mark"; } 2>/dev/null && is_alive "$server"
}

end_server() { # dir signal
    local pid tenths=0
    is_running "$1" || return 0
    pid=$(cat "$1/pid")
    kill -"$2" "$pid" 2>/dev/null || true
    while is_running "$1"; do
        tenths=$((tenths + 1))
        [ $tenths -gt $wait_tenths_max ] && die "the server in $1 (process $pid) does not end"
        sleep 0.1
    done
}

# An immediate shutdown is PostgreSQL's crash: a killed postmaster would leave its children and their
# shared memory behind for a while.
crash_signal() { # dir
    if [ "$(cat "$1/kind")" = postgres ]; then echo QUIT; else echo KILL; fi
}

halt_signal() { # dir
    if [ "$(cat "$1/kind")" = postgres ]; then echo INT; else echo TERM; fi
}

# The command line is kept in DIR/command, one argument a line, so that `again` needs no facts.
launch() { # dir
    local command user=("${as_user[@]}")
    mapfile -t command <"$1/command"
    [ "$(cat "$1/kind")" = mysql ] && user=()
    (cd "$1" && exec setsid "${user[@]}" "${command[@]}" </dev/null >>"$1/log" 2>&1 3>&- 4>&-) &
    echo $! >"$1/pid"
    print_mark $! >"$1/mark"
    disown
}

mariadb_answers() { # dir
    "$(find_program mariadb /usr/bin)" --no-defaults --skip-ssl -S "$1/sql.sock" -u root \
        ${2:+-p"$2"} -e 'SELECT 1' >/dev/null 2>&1
}

# MySQL creates its socket when it is ready, and its client is expensive to start.
mysql_answers() { # dir
    [ -S "$1/sql.sock" ] && "$(client_of mysql)" --no-defaults -S "$1/sql.sock" -u root -e 'SELECT 1' >/dev/null 2>&1
}

pgbouncer_answers() { # dir password
    PGPASSWORD=$2 "$(pg_program psql)" -X -h 127.0.0.1 -p "$(cat "$1/port")" -U drover -d drover \
        -c 'SELECT 1' >/dev/null 2>&1
}

postgres_answers() { # dir password
    PGPASSWORD=$2 "$(pg_program psql)" -X -h "$1" -p "$(cat "$1/port")" -U postgres -d postgres \
        -c 'SELECT 1' >/dev/null 2>&1
}

wait_ready() { # dir kind password
    local tenths=0
    until "$2_answers" "$1" "$3"; do
        is_running "$1" || return 1
        tenths=$((tenths + 1))
        [ $tenths -gt $wait_tenths_max ] && { tail -20 "$1/log" >&2; die "the server in $1 does not answer"; }
        sleep 0.1
    done
}

# Its bootstrap server now and then dies at once when several start at the same moment: once more then.
# A MariaDB that starts removes all "#sql*" from its folder for temporary tables, whosever they are,
# and one that misses its own crashes when it drops them: so each server has a folder of its own.
make_mariadb() { # dir
    local try
    for try in 1 2 3; do
        TMPDIR=$1 "${as_user[@]}" "$(find_program mariadb-install-db "${mariadb_base:-/usr}/bin")" --no-defaults \
            --datadir="$1/data" ${mariadb_base:+--basedir="$mariadb_base" --force} \
            --auth-root-authentication-method=normal --skip-test-db --innodb-log-file-size=32M \
            >"$1/log" 2>&1 && return
        grep -iE 'error|signal|abort' "$1/log" >&2 || tail -20 "$1/log" >&2
        "${as_user[@]}" find "$1/data" -mindepth 1 -delete
    done
    die "mariadb-install-db failed $try times"
}

# What was committed must outlive a crash of the server (not of the machine): logs are written at each
# commit, but not synced.
command_mariadb() { # dir port, server options
    local dir=$1 port=$2
    shift 2
    printf '%s\n' "$(find_program mariadbd "${SQL_SERVER_MARIADB:-/usr/sbin}")" --no-defaults --datadir="$dir/data" \
        ${mariadb_base:+--basedir="$mariadb_base" --plugin-dir="$mariadb_base/lib/mysql/plugin"} \
        --socket="$dir/sql.sock" --tmpdir="$dir" --pid-file="$dir/data/server.pid" --port="$port" \
        --bind-address=127.0.0.1 --skip-name-resolve --innodb-flush-log-at-trx-commit=2 \
        --innodb-buffer-pool-size=64M --innodb-log-file-size=32M --innodb-flush-method=nosync \
        --innodb-doublewrite=0 --innodb-fast-shutdown=2 --sync-binlog=0 --sync-frm=0 --performance-schema=OFF \
        --character-set-server=utf8mb4 --local-infile=ON --max-allowed-packet=64M "$@" >"$dir/command"
}

fill_mariadb() { # dir
    "$(find_program mariadb /usr/bin)" --no-defaults --skip-ssl -S "$1/sql.sock" -u root <<SQL
CREATE DATABASE drover;
CREATE USER drover@'%' IDENTIFIED BY '$password';
GRANT ALL ON drover.* TO drover@'%';
GRANT PROCESS, BINLOG MONITOR, SLAVE MONITOR ON *.* TO drover@'%';
DROP USER IF EXISTS root@'127.0.0.1', root@'::1', root@'$(hostname)';
CREATE USER root@'%' IDENTIFIED BY '$password';
GRANT ALL ON *.* TO root@'%' WITH GRANT OPTION;
SQL
}

mysqld_words() { # dir
    printf '%s\n' "$(mysql_folder)/mysqld" --no-defaults --user="$(id -un)" --datadir="$1/data" --tmpdir="$1" \
        --innodb-buffer-pool-size=64M --innodb-redo-log-capacity=16M --innodb-flush-method=nosync \
        --innodb-doublewrite=OFF --innodb-flush-log-at-trx-commit=2 --innodb-use-native-aio=OFF --sync-binlog=0 \
        --skip-log-bin --performance-schema=OFF
}

make_mysql() { # dir
    local command
    mapfile -t command < <(mysqld_words "$1")
    "${command[@]}" --initialize-insecure >"$1/log" 2>&1 || { tail -20 "$1/log" >&2; die "mysqld --initialize failed"; }
    rm "$1/data/auto.cnf" # copies must not share the server's UUID
}

# The log's own threads spin while they wait, which takes the processor from other tests.
command_mysql() { # dir port, server options
    local dir=$1 port=$2
    shift 2
    {
        mysqld_words "$dir"
        printf '%s\n' --socket="$dir/sql.sock" --pid-file="$dir/data/server.pid" --port="$port" \
            --bind-address=127.0.0.1 --skip-name-resolve --mysqlx=OFF --innodb-log-writer-threads=OFF \
            --innodb-fast-shutdown=2 --local-infile=ON --cte-max-recursion-depth=100000000 "$@"
    } >"$dir/command"
}

# Users get MySQL's default login, caching_sha2_password.
fill_mysql() { # dir
    "$(client_of mysql)" --no-defaults -S "$1/sql.sock" -u root <<SQL
SET sql_log_bin = 0;
CREATE DATABASE drover;
CREATE USER drover@'%' IDENTIFIED BY '$password';
GRANT ALL ON drover.* TO drover@'%';
GRANT PROCESS, REPLICATION CLIENT ON *.* TO drover@'%';
CREATE USER root@'%' IDENTIFIED BY '$password';
GRANT ALL ON *.* TO root@'%' WITH GRANT OPTION;
SQL
}

# initdb writes its time zone into the folder, which may become the template of other tests.
make_postgres() { # dir
    echo "$password" >"$1/pwfile"
    chmod 644 "$1/pwfile"
    TZ=UTC "${as_user[@]}" "$(pg_program initdb)" -D "$1/data" -U postgres -A scram-sha-256 \
        --pwfile="$1/pwfile" -E UTF8 --locale=C.UTF-8 --no-sync >"$1/log" 2>&1 \
        || { tail -20 "$1/log" >&2; die "initdb failed"; }
}

command_postgres() { # dir port, server options
    local dir=$1 port=$2
    shift 2
    printf '%s\n' "$(pg_program postgres)" -D "$dir/data" -p "$port" -k "$dir" -h 127.0.0.1 -F \
        -c full_page_writes=off -c shared_buffers=32MB \
        -c deadlock_timeout=100ms -c max_connections=60 -c max_wal_size=256MB \
        -c max_prepared_transactions=4 "$@" >"$dir/command"
}

fill_postgres() { # dir
    local stored=$password
    [ -z "${SQL_SERVER_QUICK_LOGIN:-}" ] || stored=$quick_password
    PGPASSWORD=$password "$(pg_program psql)" -X -q -v ON_ERROR_STOP=1 -h "$1" \
        -p "$(cat "$1/port")" -U postgres -d postgres <<SQL
ALTER ROLE postgres PASSWORD '$stored';
CREATE ROLE drover LOGIN PASSWORD '$stored' IN ROLE pg_monitor;
CREATE DATABASE drover OWNER drover OID 16385; -- the same in every version: the released data folders name it
SQL
}

# The pool has the folder "pool" in that of its server. It resets a connection after every transaction, so that what
# relies on a session fails as it would in a busy pool.
command_pgbouncer() { # dir port mode
    echo "\"drover\" \"$password\"" >"$1/users"
    cat >"$1/pgbouncer.ini" <<INI
[databases]
* = host=127.0.0.1 port=$(cat "$1/../port")
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = $2
unix_socket_dir =
auth_type = scram-sha-256
auth_file = $1/users
pool_mode = $3
server_reset_query_always = 1
INI
    chmod 644 "$1/users" "$1/pgbouncer.ini"
    printf '%s\n' "$(find_program pgbouncer /usr/sbin)" "$1/pgbouncer.ini" >"$1/command"
}

start_pool() { # dir mode
    mkdir -m 755 "$1/pool"
    echo pgbouncer >"$1/pool/kind"
    start_server "$1/pool" pgbouncer "$2"
}

write_env() { # dir kind
    local scheme=mysql root=root socket=$1/sql.sock dialect=mariadb front=$1
    [ "$2" = postgres ] && { scheme=postgres; root=postgres; socket=$1; dialect=postgres; }
    [ -d "$1/pool" ] && front=$1/pool
    {
        echo "URL=$scheme://drover:$password_url@127.0.0.1:$(cat "$front/port")/drover"
        echo "ADMIN_URL=$scheme://$root:$password_url@127.0.0.1:$(cat "$1/port")/drover"
        echo "PORT=$(cat "$1/port")"
        echo "SOCKET=$socket"
        echo "PID=$(cat "$1/pid")"
        echo "CLIENT=$(client_of "$2")"
        echo "DIALECT=$dialect"
    } >"$1/env"
}

# Another program may take the port between the look and the bind, so the start is tried again.
start_server() { # dir kind, server options
    local dir=$1 kind=$2 try no_password=
    shift 2
    case $kind in postgres | pgbouncer) no_password=$password ;; esac
    for try in 1 2 3 4 5; do
        "$(dirname "$self")/ports.py" >"$dir/port"
        "command_$kind" "$dir" "$(cat "$dir/port")" "$@"
        launch "$dir"
        wait_ready "$dir" "$kind" "$no_password" && return
        say "try $try to start $kind in $dir failed"
    done
    tail -20 "$dir/log" >&2
    die "$kind does not start in $dir"
}

# Stops the server when the process it was started for ends, however it ends.
watch_owner() { # dir pid
    setsid "$self" watch "$1" "$(print_mark "$2")" </dev/null >/dev/null 2>&1 3>&- 4>&- &
    disown
}

stop_after() { # dir mark
    while is_alive "$2"; do
        [ -e "$1/pid" ] || return 0
        sleep 1
    done
    stop "$1"
}

# Initialising costs far more than copying. A template appears by a rename, so it is whole or absent.
# Servers that start together wait for the one that makes it.
make_data() { # dir kind
    local variable=SQL_SERVER_${2^^} draft
    local programs=${!variable:-}
    local template=${SQL_SERVER_TEMPLATES:+$SQL_SERVER_TEMPLATES/$2${programs//\//-}}
    if [ -z "$template" ]; then
        "make_$2" "$1"
        return
    fi
    {
        flock 9
        if [ ! -d "$template" ]; then
            "make_$2" "$1"
            draft=$(mktemp -d "$template.XXXXXX")
            cp -aT "$1/data" "$draft"
            mv -T "$draft" "$template"
            return
        fi
    } 9>"$template.lock"
    cp -a --sparse=always "$template" "$1/data" # more than half of it is zeros
}

start() { # kind dir [--owner pid] options
    local kind=$1 dir owner='' pool_mode=''
    check "$kind" >&2
    case $kind in pgbouncer-*) pool_mode=${kind#*-} kind=postgres ;; esac
    mkdir -p "$2"
    dir=$(readlink -f "$2")
    shift 2
    if [ "${1:-}" = --owner ]; then
        owner=$2
        shift 2
    fi
    [ -e "$dir/data" ] && die "$dir holds a server already"
    if [ -n "$server_user" ] && [ "$kind" != mysql ]; then
        chown "$server_user" "$dir"
        "${as_user[@]}" test -w "$dir" || die "user '$server_user' cannot reach $dir"
    fi
    echo "$kind" >"$dir/kind"
    make_data "$dir" "$kind"
    start_server "$dir" "$kind" "$@"
    "fill_$kind" "$dir" || die "the $kind server in $dir cannot be prepared"
    [ -n "$pool_mode" ] && start_pool "$dir" "$pool_mode"
    write_env "$dir" "$kind"
    [ -n "$owner" ] && watch_owner "$dir" "$owner"
    cat "$dir/env"
}

again() { # dir
    local kind no_password=
    kind=$(cat "$1/kind")
    is_running "$1" && die "the server in $1 runs already"
    rm -f "$1/data/postmaster.pid"
    case $kind in postgres | pgbouncer) no_password=$password ;; esac
    launch "$1"
    wait_ready "$1" "$kind" "$no_password" || { tail -20 "$1/log" >&2; die "$kind does not start again"; }
    [ "$kind" = pgbouncer ] && return
    write_env "$1" "$kind"
    cat "$1/env"
}

stop() { # dir
    [ -e "$1/kind" ] || return 0
    end_server "$1/pool" KILL
    end_server "$1" "$(crash_signal "$1")"
    rm -rf "$1"
}

[ $# -ge 2 ] || die "usage: start KIND DIR, check KIND, halt|crash|again|stop DIR"
verb=$1
shift
case $verb in
start) [ $# -ge 2 ] || die "start wants a kind and a folder"; start "$@" ;;
check) check "$1" ;;
halt) end_server "$(readlink -f "$1")" "$(halt_signal "$1")" ;;
crash) end_server "$(readlink -f "$1")" "$(crash_signal "$1")" ;;
watch) stop_after "$@" ;;
again) again "$(readlink -f "$1")" ;;
stop) [ -d "$1" ] || exit 0; stop "$(readlink -f "$1")" ;;
*) die "unknown verb '$verb'" ;;
esac
