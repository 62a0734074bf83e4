# One router of a cluster with regular, prefill and decode workers:
#     grapevine --config node.yaml --node-name router-1
# Each engine says which model it serves. A model with regular workers and pairs uses both: a session
# stays on its side, and either side takes over if the other is lost. See docs/deploy/pd-disaggregation.md.
host: 0.0.0.0
port: 30000

worker_urls:
  - http://127.0.0.1:8001 # chat-large
  - http://127.0.0.1:8002 # embedder, which has no pairs
prefill:
  - http://127.0.0.1:8101 8998 # chat-large, at SGLang
  - http://127.0.0.1:8102 # coder, at vLLM
decode:
  - http://127.0.0.1:8201 # chat-large
  - http://127.0.0.1:8202 # coder

pd_protocol: sglang
model_pd_protocol: [coder=vllm]

cluster_id: mixed-pools
mesh_host: 0.0.0.0
mesh_keyring: mesh.keys
seeds: [127.0.0.1:39527]
