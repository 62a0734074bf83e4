# Node c of three. Make the key ring once and copy it to all of them:
#     vinectl keys generate mesh.keys
# Then, in the folder that holds it:
#     grapevine --config node-c.yaml
node_name: node-c
host: 0.0.0.0
port: 30002

worker_urls:
  - http://127.0.0.1:8001
  - http://127.0.0.1:8002
  - http://127.0.0.1:8003
  - http://127.0.0.1:8004

# One live seed is enough; a node's own address in the list does no harm.
cluster_id: three-nodes
mesh_host: 0.0.0.0
mesh_port: 39529
mesh_keyring: mesh.keys
seeds:
  - 127.0.0.1:39527
  - 127.0.0.1:39528
  - 127.0.0.1:39529

prometheus_port: 29002
