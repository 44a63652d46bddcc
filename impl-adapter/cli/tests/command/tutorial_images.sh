# Usage: sh -e tutorial_images.sh. Writes an image with this machine's Python and Redis, under both names that the
# Compose tutorial uses.
mkdir -p images root/data root/tmp root/usr/bin
ln -s usr/bin root/bin
for name in sh env python3 redis-server; do
  cp -L "/usr/bin/$name" root/usr/bin
  ldd "/usr/bin/$name" | grep -o '/[^ ]*' | xargs cp -L --parents -t root
done
library=$(/usr/bin/python3 -c 'import os; print(os.path.dirname(os.__file__))')
tar --owner=0 --group=0 --exclude=test --exclude='config-*' -cf layer.tar -C root . -C / ".$library"
cat >config.json <<END
{"architecture": "amd64", "os": "linux", "rootfs": {"diff_ids": ["sha256:$(sha256sum layer.tar | cut -c-64)"]},
 "config": {"WorkingDir": "/data", "Volumes": {"/data": {}}}}
END
echo '[{"Config": "config.json", "RepoTags": ["python:3-slim", "redis:7"], "Layers": ["layer.tar"]}]' >manifest.json
tar -cf images/tutorial.tar manifest.json config.json layer.tar
rm -r root manifest.json config.json layer.tar
