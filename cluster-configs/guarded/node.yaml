# One router of a cluster that others than its makers may reach: HTTPS, keys, limits by tenant. Every
# router runs with this same file, in the folder that holds the files it names:
#     vinectl keys generate mesh.keys
#     echo 'acme:sk-acme-1' >tenants.keys               one NAME:KEY per line
#     echo 'op1:Olivia:admin:sk-op-1' >operators.keys   one ID:NAME:ROLE:KEY per line
#     grapevine --config node.yaml --node-name router-1
host: 0.0.0.0
port: 30443
tls_cert_path: router.pem
tls_key_path: router.key
# The name that router.pem is for. vinectl and the dashboard reach each router by its address and verify
# this name; for a private authority the dashboard needs ca_cert_path, and vinectl --cacert.
cluster_tls_name: router.internal

# For https:// workers: ca_cert_path (who vouches for them), client_cert_path and client_key_path.
worker_urls:
  - http://127.0.0.1:8001
  - http://127.0.0.1:8002

# The limit counts what all routers together let a tenant send, a second. A tenant's key administers nothing.
tenant_api_keys_file: tenants.keys
tenant_rate_limit: [acme=50]
max_concurrent_requests: 256
queue_size: 512

# /workers, /grapevine/v1 and everything else that changes the cluster: operators of the role admin.
control_plane_api_keys_file: operators.keys
prometheus_host: 127.0.0.1
prometheus_port: 29000

# Where a running cluster starts from; an operator changes it on all routers at
# once from the host of any of them, and it stays so while one router lives:
#     vinectl --endpoint http://127.0.0.1:29000 settings set log-level debug
log_level: info

cluster_id: guarded
mesh_host: 0.0.0.0
mesh_keyring: mesh.keys
seeds: [127.0.0.1:39527]
