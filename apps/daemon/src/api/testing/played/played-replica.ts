/**
 * A replica that is played: the public listener as it is, with sign-in, tRPC, event streams and the exported dashboard, over services that answer from
 * memory. No etcd runs, and nothing is joined, copied or restored. What the services say passes the procedures' own schemas; an answer that does not is
 * a fault, and belongs to be one of the test.
 */
import type { Snapshot } from '@quorate/core/api/backups';
import type { RecordEvent } from '@quorate/core/events/event';
import { type LogFields, type Logger, silentLogger } from '@quorate/kit/logger';
import type { ApiServices } from '../../../platform/rpc/services';
import { createPublicServer } from '../../http-server';
import { fakeAlerts } from '../fake-alerts';
import { fakeDuties } from '../fake-duties';
import { fakeFiles } from '../fake-files';
import { fakeDiagnostics, fakeKv } from '../fake-looks';
import { fakeNetworks } from '../fake-networks';
import { fakeNodes } from '../fake-nodes';
import { fakeServices } from '../fake-services';
import { fakeImages, fakePools, fakeVmBackups } from '../fake-storage';
import { upgradeStatus } from '../fake-upgrade';
import { fakeVms } from '../fake-vms';
import { playBrowse } from './played-browse';
import { type PlayedCluster, playCluster, SELF } from './played-cluster';
import { playData } from './played-data';
import { playInstallation } from './played-installation';
import { ADMINISTRATOR, playPeople, VIEWER } from './played-people';
import { playRecords } from './played-records';
import { playWork } from './played-work';

export type PlayedReplica = {
  readonly url: string;
  readonly administrator: { readonly name: string; readonly password: string };
  /** Was made, and has never signed in: the password is to be changed. */
  readonly viewer: { readonly name: string; readonly password: string };
  /** With the role admin; empty before set-up. */
  readonly apiToken: string;
  /** Empty when set-up is done. */
  readonly setupSecret: string;
  /** Name of one that it has, with a broken copy. */
  readonly snapshot: string;
  /** Away: they do not answer any more. None: all are back. */
  readonly setAway: PlayedCluster['setAway'];
  readonly setSlow: PlayedCluster['setSlow'];
  readonly tell: PlayedCluster['tell'];
  readonly recordEvent: RecordEvent;
  /** What a real replica would never have answered, and other defects, since the start. */
  readonly faults: () => readonly string[];
  readonly close: () => Promise<void>;
};

export type PlayedWishes = {
  /** The exported dashboard. */
  readonly dashboardDir: string;
  /** Default 3. */
  readonly voters?: number;
  /** Default true: it has joined others, a learner whose join died, tokens, and a viewer. False: it has just been set up. */
  readonly hasPast?: boolean;
  /** False: nobody is there yet, and the first administrator is to be made. */
  readonly isSetUp?: boolean;
  /** So many more users, from user1 on, who cannot sign in. */
  readonly crowd?: number;
  /** What answers instead. */
  readonly services?: (played: ApiServices) => Partial<ApiServices>;
};

export const startPlayedReplica = async (wishes: PlayedWishes): Promise<PlayedReplica> => {
  const { dashboardDir, voters = 3, hasPast = true, isSetUp = true } = wishes;
  const faults: string[] = [];
  let played: ApiServices | null = null;
  const server = await createPublicServer({
    services: () => played,
    logger: noteErrors(faults),
    certificate: null,
    dashboardDir,
    behindProxy: false,
    publicUrls: () => played?.cluster.status().members.flatMap(({ publicUrl }) => publicUrl ?? []) ?? [],
  });
  const { url } = await server.listen({ host: '127.0.0.1', port: 0 });
  // The others are this very listener under other names, so that a page that asks them is answered.
  const cluster = playCluster({
    voters,
    hasDiedJoin: hasPast,
    publicUrlOf: (name) => (name === SELF ? url : url.replace('127.0.0.1', `${name}.localhost`)),
  });
  const { status } = cluster.port;
  const { clusterId, caFingerprint } = status();
  const records = playRecords({
    hasPast,
    clusterId,
    caFingerprint,
    replicaUrls: () => status().replicaUrls,
    mustWrite: cluster.mustWrite,
  });
  const replicas = () =>
    status().members.flatMap(({ name, publicUrl, isSelf, role }) =>
      role === 'voter' ? [{ name, publicUrl, isSelf }] : [],
    );
  const people = await playPeople({
    isSetUp,
    crowd: wishes.crowd ?? 0,
    clusterId,
    replicas,
    recordEvent: records.recordEvent,
  });
  const others = fakeServices();
  const own: ApiServices = {
    ...others,
    cluster: { ...others.cluster, ...cluster.port },
    alerts: fakeAlerts(hasPast),
    diagnostics: fakeDiagnostics(status),
    kv: fakeKv(hasPast, cluster.mustWrite),
    files: fakeFiles(hasPast),
    networks: fakeNetworks(hasPast),
    images: fakeImages(hasPast),
    pools: fakePools(hasPast),
    vmBackups: fakeVmBackups(hasPast),
    vms: fakeVms(hasPast),
    nodes: fakeNodes(hasPast),
    duties: fakeDuties(status, (duties) => cluster.tell({ duties })),
    ...records.ports,
    ...people.ports,
    ...playInstallation(status),
    ...playWork(others),
    ...playData(others, status),
    ...playBrowse(others),
    upgrade: {
      ...others.upgrade,
      status: async () => ({ upgrade: upgradeStatus({ state: 'paused', now: 'paused by ada' }) }),
    },
  };
  played = { ...own, ...wishes.services?.(own) };
  if (isSetUp && hasPast) await liveABit(url, people.apiToken);
  return {
    url,
    administrator: ADMINISTRATOR,
    viewer: VIEWER,
    apiToken: people.apiToken,
    setupSecret: people.setupSecret,
    snapshot:
      (await played.backups.list({ limit: 100 }, AbortSignal.timeout(1_000))).snapshots.find(({ copies }) =>
        copies.some(isBroken),
      )?.name ?? '',
    setAway: cluster.setAway,
    setSlow: cluster.setSlow,
    tell: cluster.tell,
    recordEvent: records.recordEvent,
    faults: () => faults,
    close: async () => {
      await server.close();
      await people.close();
    },
  };
};

const isBroken = ({ verification }: Snapshot['copies'][number]): boolean => verification.state === 'failed';

/** What its administrator has done so far, asked of the API as they would: so it is in the audit log too. */
const liveABit = async (url: string, apiToken: string): Promise<void> => {
  const post = async (path: string, body: object): Promise<void> => {
    const headers = { authorization: `Bearer ${apiToken}`, 'content-type': 'application/json' };
    const answer = await fetch(`${url}${path}`, { method: 'POST', headers, body: JSON.stringify(body) });
    if (!answer.ok) throw new Error(`${path} answered ${answer.status}: ${await answer.text()}`);
  };
  for (const name of ['first rack', 'second rack']) await post('/v1/nodes/join-tokens', { kind: 'cluster', name });
  const { name: userName, password } = VIEWER;
  await post('/v1/users', { userName, displayName: 'Vera', role: 'viewer', password });
};

const noteErrors = (faults: string[]): Logger => {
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
