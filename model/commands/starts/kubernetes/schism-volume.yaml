# The volume for the reports, the regression files and the corpus. Deleting this claim deletes them.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: schism-results
spec:
  # Pods on several nodes write to the volume at once. If your default storage class offers only
  # ReadWriteOnce, the pods stay Pending: set `storageClassName` to a shared file system, such as NFS.
  # If the storage ignores `fsGroup`, make the volume writable for user 1000 yourself.
  accessModes: [ReadWriteMany]
  resources:
    requests:
      storage: 5Gi
