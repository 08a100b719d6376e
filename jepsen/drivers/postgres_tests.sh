#!/usr/bin/env bash
# Usage: postgres_tests.sh SUITE DIRECTORY
#
# Unpacks src/test/SUITE of PostgreSQL 15 from Debian's source package. Uses this machine's repositories, without changing
# its apt configuration.
set -euo pipefail
suite="$1"
into="$2"
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir -p lists/partial parts
# shellcheck disable=SC2016
apt-get indextargets --format 'deb-src $(REPO_URI) $(RELEASE) main' 'Origin: Debian' 'Label: Debian' | sort -u >sources.list
[[ -s sources.list ]] || { echo "apt knows no Debian repository: run apt-get update" >&2; exit 1; }
apt=(apt-get -qq -o "Dir::Etc::SourceList=$work/sources.list" -o "Dir::Etc::SourceParts=$work/parts" -o "Dir::State::Lists=$work/lists"
  -o "Dir::Cache=$work" -o "APT::Sandbox::User=$(id -un)")
"${apt[@]}" update
"${apt[@]}" source --download-only postgresql-15
tar -xf postgresql-15_*.orig.tar.* --strip-components 3 --wildcards --no-wildcards-match-slash "*/src/test/$suite"
mkdir -p "$(dirname "$into")"
mv "$suite" "$into"
