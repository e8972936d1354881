# What .ci/run and .ci/nightly share: packages, steps that are counted, and a last line `N passed, N failed`.

cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit 1
exec </dev/null
export CI=true NO_COLOR=1 npm_config_update_notifier=false npm_config_fund=false npm_config_audit=false

passed=0 failed=0 skipped=0 cpu=0 may_skip=
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Installs the programs that tests use, from Debian's packages. Tests start a PostgreSQL of their own, so its package must not.
packages() {
  local names="chromium prometheus nginx-light openssh-client softhsm2 opensc restic age python3-cryptography tinyproxy-bin"
  names+=" sqlite3 systemd bubblewrap postgresql-common default-jdk-headless"
  [ -x "${CHROMIUM:-/usr/bin/chromium}" ] &&
    type promtool nginx ssh-agent softhsm2-util pkcs11-tool restic age tinyproxy sqlite3 systemd-analyze bwrap javac &&
    /usr/bin/python3 -c "import cryptography" && compgen -G "/usr/lib/postgresql/*/bin/initdb" && return
  [ "$(id -u)" -eq 0 ] || { echo "tests need more programs. As root, run: apt-get install $names postgresql"; return 1; }
  export DEBIAN_FRONTEND=noninteractive
  apt-get -qq update && apt-get -qq install --no-install-recommends --no-upgrade $names &&
    sed -i 's/^#* *create_main_cluster.*/create_main_cluster = false/' /etc/postgresql-common/createcluster.conf &&
    apt-get -qq install --no-install-recommends postgresql
}

# timed COMMAND...: runs it with its output in $work/log, and sets $took to the wall time and the CPU time that it needed.
timed() {
  local TIMEFORMAT='%0R %0U %0S' status wall user system
  { time "$@" >"$work/log" 2>&1; } 2>"$work/time"
  status=$?
  read -r wall user system < <(tail -n 1 "$work/time")
  cpu=$((cpu + user + system))
  took=$(printf '%5d s, CPU %5d s' "$wall" $((user + system)))
  return $status
}

# step NAME COMMAND...: runs it, and shows its output only when it fails. With $may_skip set, the exit
# status 77 says that it cannot run here.
step() {
  local name=$1
  shift
  timed "$@"
  case $?:$may_skip in
    0:*) passed=$((passed + 1)) && printf 'ok      %-18s %s\n' "$name" "$took" ;;
    77:yes) skip "$name" "$(tail -n 1 "$work/log")" ;;
    *)
      failed=$((failed + 1))
      printf 'FAILED  %-18s %s   %s\n' "$name" "$took" "$*" | tee -a "$work/failures"
      tail -n 6 "$work/log" | cut -c 1-200 | indent >>"$work/failures"
      tail -n 100 "$work/log" | indent
      return 1
      ;;
  esac
}

# shown_step NAME COMMAND...: a step that shows its output also when it passes.
shown_step() {
  step "$@" && indent <"$work/log"
}

indent() {
  sed 's/^/        /'
}

skip() {
  skipped=$((skipped + 1))
  printf 'skipped %-18s %s\n' "$1" "$2"
}

finish() {
  local line="$passed passed, $failed failed"
  [ "$skipped" -gt 0 ] && line="$line, $skipped skipped"
  # The failures stand at the end once more, because a log is often cut in the middle.
  [ -s "$work/failures" ] && head -n 80 "$work/failures"
  echo "in all $SECONDS s, CPU $cpu s"
  echo "$line"
  [ "$failed" -eq 0 ]
  exit
}
