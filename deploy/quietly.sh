#!/bin/sh
# quietly.sh LOG TITLE COMMAND...: prints TITLE, and appends the command's output to LOG, whose end it shows on failure.
log=$1 title=$2
shift 2
mkdir -p "$(dirname "$log")"
echo "$title"
"$@" >>"$log" 2>&1 && exit
status=$?
tail -n 40 "$log" >&2
echo "That step failed; its whole output is in $log" >&2
exit $status
