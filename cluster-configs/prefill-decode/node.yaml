# One router of a prefill/decode cluster; start as many as you like, each with its own --node-name,
# --port, --mesh-port and --prometheus-port when they share a machine:
#     grapevine --config node.yaml --node-name router-1
host: 0.0.0.0
port: 30000

# Each prompt goes to one worker of each pool; their tries never mix (prefill::MODEL, decode::MODEL).
# The second word of a prefill worker is its bootstrap port, or none.
pd_disaggregation: true
prefill:
  - http://127.0.0.1:8101 8998
  - http://127.0.0.1:8102 8999
decode:
  - http://127.0.0.1:8201
  - http://127.0.0.1:8202

cluster_id: prefill-decode
mesh_host: 0.0.0.0
mesh_keyring: mesh.keys
seeds: [127.0.0.1:39527]
