# A node that cannot read the files of a later version.
. ./api.conf
holds=true
[ -e format ] && [ "$(cat format)" -gt "$VERSION" ] && holds=false
cat >>"$ANTITHESIS_OUTPUT_DIR/sdk.jsonl" <<END
{"antithesis_assert": {"assert_type": "always", "message": "the format is known", "condition": $holds,
 "details": {"node": "$name"}}}
END
echo "$VERSION" >format
exec sleep 9999
