#!/bin/sh
# One .proto of two: the service, and the tables behind it without their head. usage: schema.sh SERVICE TABLES
set -e
cat "$1"
sed '/^syntax /d; /^package /d; /^import /d' "$2"
