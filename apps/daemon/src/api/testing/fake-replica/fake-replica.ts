/**
 * A fake replica for dashboard tests. It runs the real public listener, including sign-in, tRPC, event streams and the
 * exported dashboard, on in-memory services. It does not run etcd, and never joins, copies or restores anything.
 *
 * Responses are validated against the procedures' schemas. A mismatch is reported by `faults()`, and tests should fail
 * on it.
 */
import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import type { RecordEvent } from '@quorate/core/events/event';
import { type LogFields, type Logger, silentLogger } from '@quorate/kit/logger';
import type { ApiServices } from '../../../platform/rpc/services';
import { createPublicServer } from '../../http-server';
import { fakeAlerts } from '../fake-alerts';
import { fakeConsoles } from '../fake-consoles';
import { fakeDeviceServices } from '../fake-devices';
import { fakeDuties } from '../fake-duties';
import { fakeFiles } from '../fake-files';
import { fakeHa } from '../fake-ha';
import { fakeHistory } from '../fake-history';
import { fakeDiagnostics, fakeKv } from '../fake-kv-diagnostics';
import { fakeLoadBalancers } from '../fake-load-balancers';
import { fakeNetworks } from '../fake-networks';
import { fakeNodes } from '../fake-nodes';
import { listFakeHostedVms } from '../fake-placement';
import type { fakeReplicatedStorage } from '../fake-replicated-storage';
import { fakeSafety } from '../fake-safety';
import { fakeServices } from '../fake-services';
import { fakeBackupRepositories, fakeImages, fakePools, fakeVmBackups } from '../fake-storage';
import { fakeVmBackupPolicies } from '../fake-vm-backup-policies';
import { fakeVms } from '../fake-vms';
import { createFakeBackups } from './backups';
import { createFakeBrowse } from './browse';
import { createFakeCluster, type FakeCluster, SELF } from './cluster';
import { createFakeInstallation } from './installation';
import { createFakeJobServices } from './jobs';
import { createFakeRecords } from './records';
import { ADMINISTRATOR, startFakeUsers, VIEWER } from './users';

export type FakeReplica = {
  readonly url: string;
  readonly administrator: { readonly name: string; readonly password: string };
  /** A viewer who has never signed in and must change the password. */
  readonly viewer: { readonly name: string; readonly password: string };
  /** An API token with the admin role, or "" if setup has not been done. */
  readonly apiToken: string;
  /** The secret that setup requires, or "" if setup is done. */
  readonly setupSecret: string;
  /** The name of a backup that has a corrupt copy. */
  readonly snapshot: string;
  /** Makes the named replicas unreachable. Call it without arguments to make all replicas reachable again. */
  readonly setUnreachable: FakeCluster['setUnreachable'];
  readonly setSlow: FakeCluster['setSlow'];
  readonly setFacts: FakeCluster['setFacts'];
  readonly recordEvent: RecordEvent;
  /** Returns the errors that the listener has logged, such as responses that did not match their schema. */
  readonly faults: () => readonly string[];
  readonly close: () => Promise<void>;
};

/** `services.storage`, with the functions that set its state. */
export type FakeReplicatedStorage = ReturnType<typeof fakeReplicatedStorage>;

export type FakeReplicaOptions = {
  /** The directory of the exported dashboard. */
  readonly dashboardDir: string;
  /** The number of voters. The default is 3. */
  readonly voters?: number;
  /**
   * Whether the cluster has sample data, such as events, a stalled join, join tokens and a viewer. If false, it looks
   * newly set up. The default is true.
   */
  readonly hasSampleData?: boolean;
  /** Whether the first administrator has been created. The default is true. */
  readonly isSetUp?: boolean;
  /** The number of additional users, named user1, user2 and so on. They cannot sign in. */
  readonly extraUsers?: number;
  /** Returns services that replace the default ones. */
  readonly services?: (services: ApiServices) => Partial<ApiServices>;
};

/** Starts a fake replica on a free port of 127.0.0.1. */
export const startFakeReplica = async (options: FakeReplicaOptions): Promise<FakeReplica> => {
  const { dashboardDir, voters = 3, hasSampleData = true, isSetUp = true } = options;
  const faults: string[] = [];
  let services: ApiServices | null = null;
  const server = await createPublicServer({
    services: () => services,
    logger: createFaultLogger(faults),
    certificate: null,
    dashboardDir,
    behindProxy: false,
    publicUrls: () => services?.cluster.status().members.flatMap(({ publicUrl }) => publicUrl ?? []) ?? [],
  });
  const { url } = await server.listen({ host: '127.0.0.1', port: 0 });
  // The other replicas are this same listener under other host names, so that the dashboard can reach them.
  const cluster = createFakeCluster({
    voters,
    hasStalledJoin: hasSampleData,
    getPublicUrl: (name) => (name === SELF ? url : url.replace('127.0.0.1', `${name}.localhost`)),
  });
  const { status } = cluster.port;
  const { clusterId, caFingerprint } = status();
  const records = createFakeRecords({
    hasSampleData,
    clusterId,
    caFingerprint,
    replicaUrls: () => status().replicaUrls,
    requireQuorum: cluster.requireQuorum,
  });
  const replicas = () =>
    status().members.flatMap(({ name, publicUrl, isSelf, role }) =>
      role === 'voter' ? [{ name, publicUrl, isSelf }] : [],
    );
  const users = await startFakeUsers({
    isSetUp,
    extraUsers: options.extraUsers ?? 0,
    clusterId,
    replicas,
    recordEvent: records.recordEvent,
  });
  const base = fakeServices();
  const networks = fakeNetworks(hasSampleData);
  const vms = fakeVms(hasSampleData, networks);
  const findVmId = async (name: string) =>
    (await vms.get(name, new AbortController().signal).catch(() => undefined))?.metadata.id;
  const defaults: ApiServices = {
    ...base,
    cluster: { ...base.cluster, ...cluster.port },
    alerts: fakeAlerts(hasSampleData),
    diagnostics: fakeDiagnostics(status),
    ha: fakeHa(hasSampleData ? 'rack-4' : undefined),
    history: fakeHistory(status, vms),
    kv: fakeKv(hasSampleData, cluster.requireQuorum),
    files: fakeFiles(hasSampleData),
    ...fakeDeviceServices(hasSampleData),
    loadBalancers: fakeLoadBalancers(hasSampleData),
    networks,
    images: fakeImages(hasSampleData),
    pools: fakePools(hasSampleData),
    vmBackupRepositories: fakeBackupRepositories(hasSampleData),
    vmBackups: fakeVmBackups(hasSampleData),
    vms,
    consoles: fakeConsoles(findVmId),
    nodes: fakeNodes(hasSampleData, vms, base.operations.add),
    vmBackupPolicies: fakeVmBackupPolicies(hasSampleData),
    safety: fakeSafety(() => services ?? defaults),
    duties: fakeDuties(status, (duties) => cluster.setFacts({ duties }), listFakeHostedVms(vms)),
    ...records.ports,
    ...users.ports,
    ...createFakeInstallation(status),
    ...createFakeJobServices(base),
    ...createFakeBackups(base, status),
    ...createFakeBrowse(base),
  };
  services = { ...defaults, ...options.services?.(defaults) };
  if (isSetUp && hasSampleData) await createSampleData(url, users.apiToken);
  return {
    url,
    administrator: ADMINISTRATOR,
    viewer: VIEWER,
    apiToken: users.apiToken,
    setupSecret: users.setupSecret,
    snapshot:
      (await services.backups.list({ limit: 100 }, AbortSignal.timeout(1_000))).snapshots.find(({ copies }) =>
        copies.some(isCorrupt),
      )?.name ?? '',
    setUnreachable: cluster.setUnreachable,
    setSlow: cluster.setSlow,
    setFacts: cluster.setFacts,
    recordEvent: records.recordEvent,
    faults: () => faults,
    close: async () => {
      await server.close();
      await users.close();
    },
  };
};

const isCorrupt = ({ verification }: Snapshot['copies'][number]): boolean => verification.state === 'failed';

/** Creates join tokens and the viewer through the API, so that these changes also appear in the audit log. */
const createSampleData = async (url: string, apiToken: string): Promise<void> => {
  const post = async (path: string, body: object): Promise<void> => {
    const headers = { authorization: `Bearer ${apiToken}`, 'content-type': 'application/json' };
    const response = await fetch(`${url}${path}`, { method: 'POST', headers, body: JSON.stringify(body) });
    if (!response.ok) throw new Error(`${path} answered ${response.status}: ${await response.text()}`);
  };
  for (const name of ['first rack', 'second rack']) await post('/v1/nodes/join-tokens', { kind: 'cluster', name });
  const { name: userName, password } = VIEWER;
  await post('/v1/users', { userName, displayName: 'Vera', role: 'viewer', password });
};

/** Creates a logger that appends every error to `faults`. */
const createFaultLogger = (faults: string[]): Logger => {
  const logger: Logger = {
    ...silentLogger,
    error: (first: string | LogFields, message?: string) => {
      faults.push(
        typeof first === 'string'
          ? first
          : `${message}: ${JSON.stringify(first, (_key, value) => (value instanceof Error ? String(value.cause ?? value) : value))}`,
      );
    },
    child: () => logger,
  };
  return logger;
};
