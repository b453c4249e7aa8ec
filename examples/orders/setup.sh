#!/bin/sh
# The operator's part: it makes the queues, and a key for each program in FOLDER. It is safe to repeat.
# Usage: sh setup.sh FOLDER [COMMAND]
set -eu
folder=$1
compasso=${2:-compasso}

# The cluster may still be starting. With a short lease, the job of a dead worker comes back soon.
until "$compasso" queue set payments --lease 3; do sleep 1; done
"$compasso" queue set shipments --lease 3
"$compasso" channels | grep -qx shipped || "$compasso" channel shipped

add() {
  mkdir -p "$folder/$1"
  [ -e "$folder/$1/key" ] || "$compasso" keys add --out "$folder/$1/key" "$@"
}
add service --worker order --send payments --read payments
add worker --work payments --send shipments --work shipments --send shipped
