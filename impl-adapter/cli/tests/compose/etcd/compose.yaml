x-member: &member
  image: etcd:test
  expose: [2379]
x-variables: &variables
  ETCD_DATA_DIR: /data/member
  ETCD_HEARTBEAT_INTERVAL: 10
  ETCD_ELECTION_TIMEOUT: 100
  ETCD_INITIAL_CLUSTER: etcd-a=http://etcd-a:2380,etcd-b=http://etcd-b:2380,etcd-c=http://etcd-c:2380
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
services:
  etcd-a:
    <<: *member
    environment: *variables
    command: etcd --name etcd-a --advertise-client-urls http://etcd-a:2379 --initial-advertise-peer-urls http://etcd-a:2380
  etcd-b:
    <<: *member
    environment: *variables
    command: etcd --name etcd-b --advertise-client-urls http://etcd-b:2379 --initial-advertise-peer-urls http://etcd-b:2380
  etcd-c:
    <<: *member
    environment: *variables
    command: etcd --name etcd-c --advertise-client-urls http://etcd-c:2379 --initial-advertise-peer-urls http://etcd-c:2380
