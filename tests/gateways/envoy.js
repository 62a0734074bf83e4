// Envoy with the settings that Envoy Gateway 1.9 derives from an HTTPRoute, its policies, a Service and its endpoints.
// The controller does not run: this file translates in its place, and only the fields that docs/deploy/gateways.md uses.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { existsSync, mkdtempSync } from 'node:fs';
import { get } from 'node:http';
import { createInterface } from 'node:readline';
import { replaceFile } from '../e2e/files.js';
import { freePort } from '../e2e/ports.js';
import { launch } from '../e2e/programs.js';
import { until } from '../e2e/until.js';
import { api } from '../helm/control_plane.js';
import { startLaggingApi } from './lagging_api.js';
import { options } from './options.js';

const CLUSTER = 'nodes';
const BUFFER = { perConnectionBufferLimitBytes: 32768 };
const WINDOWS = { initialStreamWindowSize: 65536, initialConnectionWindowSize: 1048576 };
const typed = (type, members) => ({ '@type': `type.googleapis.com/envoy.${type}`, ...members });
const extension = (type, members) => ({ name: type, typedConfig: typed(`extensions.${type}`, members) });
const addressOf = (address, portValue) => ({ socketAddress: { address, portValue } });

// Without `timeouts`, Envoy allows 15 s for an answer and five minutes of silence. `request: 0s` turns both limits off.
const routeOf = ({ matches: [{ path }], timeouts }) => {
  assert.deepEqual([path.type, timeouts ?? { request: '0s' }], ['PathPrefix', { request: '0s' }], 'this is not translated');
  return {
    match: { pathSeparatedPrefix: path.value },
    route: { cluster: CLUSTER, upgradeConfigs: [{ upgradeType: 'websocket' }], ...(timeouts && { timeout: '0s', idleTimeout: '0s' }) },
  };
};

const listenerOf = (port, rule, { headers } = {}) => ({
  ...BUFFER,
  address: addressOf('127.0.0.1', port),
  maxConnectionsToAcceptPerSocketEvent: 1,
  defaultFilterChain: { filters: [extension('filters.network.http_connection_manager.v3.HttpConnectionManager', {
    statPrefix: 'http',
    routeConfig: { virtualHosts: [{ name: 'all', domains: ['*'], routes: [routeOf(rule)] }] },
    httpFilters: [extension('filters.http.router.v3.Router', { suppressEnvoyHeaders: true })],
    commonHttpProtocolOptions: { headersWithUnderscoresAction: headers?.withUnderscoresAction === 'Allow' ? 'ALLOW' : 'REJECT_REQUEST' },
    http2ProtocolOptions: { ...WINDOWS, maxConcurrentStreams: 100 },
    useRemoteAddress: true,
    normalizePath: true,
    mergeSlashes: true,
    pathWithEscapedSlashesAction: 'UNESCAPE_AND_REDIRECT',
    serverHeaderTransformation: 'PASS_THROUGH',
  })] },
});

const clusterOf = (path, { appProtocol }, { circuitBreaker = {} } = {}) => {
  const { maxConnections, maxPendingRequests, maxParallelRequests: maxRequests } = circuitBreaker;
  const http = 'extensions.upstreams.http.v3.HttpProtocolOptions';
  return {
    ...BUFFER,
    name: CLUSTER,
    type: 'EDS',
    edsClusterConfig: { edsConfig: { pathConfigSource: { path } } },
    connectTimeout: '10s',
    ignoreHealthOnHostRemoval: true,
    circuitBreakers: { thresholds: [{ maxConnections, maxPendingRequests, maxRequests, maxRetries: 1024 }] },
    loadBalancingPolicy: { policies: [{ typedExtensionConfig: extension('load_balancing_policies.least_request.v3.LeastRequest',
      { localityLbConfig: { localityWeightedLbConfig: {} } }) }] },
    ...(appProtocol === 'kubernetes.io/h2c' &&
      { typedExtensionProtocolOptions: { [`envoy.${http}`]: typed(http, { explicitHttpConfig: { http2ProtocolOptions: WINDOWS } }) } }),
  };
};

const assignmentOf = (slices) => {
  const lbEndpoints = slices.flatMap(({ endpoints, ports }) => (endpoints ?? []).map(({ addresses, conditions }) => ({
    endpoint: { address: addressOf(addresses[0], ports[0].port) },
    loadBalancingWeight: 1,
    healthStatus: conditions.terminating || !conditions.serving ? 'DRAINING' : 'UNKNOWN',
  })));
  const endpoints = [{ locality: { region: CLUSTER }, loadBalancingWeight: 1, lbEndpoints }];
  return JSON.stringify({ resources: [typed('config.endpoint.v3.ClusterLoadAssignment', { clusterName: CLUSTER, endpoints })] });
};

// Writes the Service's endpoints into a file that Envoy watches.
const followEndpoints = async (t, namespace, service, file) => {
  const path = `/apis/discovery.k8s.io/v1/namespaces/${namespace}/endpointslices`;
  const watch = get(`${await startLaggingApi(t)}${path}?watch=1&labelSelector=kubernetes.io/service-name=${service}`);
  const [input] = await once(watch, 'response');
  const slices = new Map();
  createInterface({ input }).on('error', () => {}).on('line', (line) => {
    const { type, object } = JSON.parse(line);
    assert.notEqual(type, 'ERROR', line);
    slices.set(object.metadata.name, type === 'DELETED' ? {} : object);
    replaceFile(file, assignmentOf([...slices.values()]));
  });
};

export const startEnvoy = async (t, namespace, { HTTPRoute: { rules: [rule] }, BackendTrafficPolicy, ClientTrafficPolicy }) => {
  const [backend] = rule.backendRefs;
  const { spec } = await api('GET', `/api/v1/namespaces/${namespace}/services/${backend.name}`);
  const port = Number(await freePort());
  const file = `${mkdtempSync('/run/envoy-')}/endpoints.json`;
  await followEndpoints(t, namespace, backend.name, file);
  await until('the first endpoints', () => existsSync(file));
  const staticResources = {
    listeners: [listenerOf(port, rule, ClientTrafficPolicy)],
    clusters: [clusterOf(file, spec.ports.find((one) => one.port === backend.port), BackendTrafficPolicy)],
  };
  const envoy = launch(t, options.envoy, ['--disable-hot-restart', '--concurrency', '2', '--log-level', 'warn',
    '--config-yaml', JSON.stringify({ node: { id: 'gateway', cluster: 'gateways' }, staticResources })]);
  return Object.assign(envoy, { name: 'Envoy', url: `http://127.0.0.1:${port}`, idleSeconds: 3600 });
};
