# Usage: sh -e small_image.sh. Writes images/small.tar, with some programs of this machine and the folder `root`.
mkdir -p images root/etc root/data root/tmp root/usr/bin
ln -s usr/bin root/bin
for name in sh cat chown id mv rm setpriv sleep stat sync; do
  program=$(PATH=/usr/bin:/bin command -v "$name")
  cp -L "$program" root/usr/bin
  ldd "$program" | grep -o '/[^ ]*' | xargs cp -L --parents -t root
done
echo 'app:x:70:71::/home/app:/bin/sh' >root/etc/passwd
echo 'app:x:71:' >root/etc/group
echo old >root/etc/setting
echo seed >root/data/seed
tar --owner=0 --group=0 -cf layer.tar -C root .
cat >config.json <<END
{"architecture": "amd64", "os": "linux", "rootfs": {"diff_ids": ["sha256:$(sha256sum layer.tar | cut -c-64)"]},
 "config": {"Cmd": ["sleep", "9999"], "Env": ["FROM=image"], "WorkingDir": "/data", "Volumes": {"/data": {}}, "StopSignal": "SIGUSR1"}}
END
echo '[{"Config": "config.json", "RepoTags": ["small:1"], "Layers": ["layer.tar"]}]' >manifest.json
tar -cf images/small.tar manifest.json config.json layer.tar
rm -r root manifest.json layer.tar
