# One router in front of engines that share a KV store in each of two zones. In this folder, run
#     grapevine --config node.yaml --node-name router-1
# The label kv_store in workers.json names the stores; a single one needs no label.
# docs/features/kv-sharing.md has the engines' flags, and `vinectl doctor` checks the result.
host: 0.0.0.0
port: 30000

discovery_file: workers.json

cluster_id: shared-store
mesh_host: 0.0.0.0
mesh_keyring: mesh.keys
seeds: [127.0.0.1:39527]
