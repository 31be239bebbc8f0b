import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger } from '@quorate/kit/logger';
import type { ClusterCa } from '@quorate/pki/api';
import { type CaFiles, readClusterCa, writeClusterCa } from '@quorate/pki/ca-files';
import { type CaTrust, readTrust } from '@quorate/pki/ca-trust';
import type { RecordsEtcd } from '../../../../platform/store/records';
import { createCaRotation, type LeadMember } from '../ca-rotation';
import { createCaRotationStore } from '../ca-rotation-store';
import { createCaStore } from '../ca-store';
import { followCaRotation, readCaKey } from '../own-ca-rotation';

const NEVER = new AbortController().signal;

/** What a replica keeps on disk and in memory of CAs; no listeners, no etcd of its own. */
export type RotatingReplica = {
  readonly id: string;
  readonly name: string;
  readonly files: CaFiles;
  readonly ca: () => ClusterCa;
  /** Of this run. */
  readonly trusts: () => readonly string[];
  /** Of the certificates that it shows. */
  readonly issuer: () => string;
  readonly isUp: () => boolean;
  readonly restarts: () => number;
  /** One turn of its loop; what the failpoint throws kills it until `start`. */
  readonly turn: () => Promise<void>;
  readonly start: () => Promise<void>;
  readonly kill: () => void;
};

export type RotatingCluster = {
  readonly replicas: readonly RotatingReplica[];
  readonly room: ReturnType<typeof createCaRotation>;
  readonly store: ReturnType<typeof createCaRotationStore>;
  readonly caRow: ReturnType<typeof createCaStore>;
  readonly events: string[];
  readonly joins: { count: number };
  readonly remove: () => Promise<void>;
};

type Options = {
  /** Of one cluster, in the order in which they are taken; making one takes long. */
  readonly cas: readonly ClusterCa[];
  readonly failpoint?: (replica: string, name: string) => void;
};

/** Replicas that share one real etcd and hold one CA, each on a disk of its own. The first of them leads. */
export const createRotatingCluster = async (
  etcd: RecordsEtcd,
  names: readonly string[],
  { cas, failpoint }: Options,
): Promise<RotatingCluster> => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-rotating-'));
  const [first, ...spare] = cas;
  if (first === undefined) throw new Error('a cluster needs a CA');
  const store = createCaRotationStore(etcd);
  const caRow = createCaStore(etcd);
  await caRow.create({ v: 1, certPem: first.certPem, fingerprint: first.fingerprint, clusterId: first.clusterId });
  const replicas: RotatingReplica[] = [];
  const events: string[] = [];
  const joins = { count: 0 };
  const members = () => replicas.map(toMember);

  const createReplica = async (name: string, index: number): Promise<RotatingReplica> => {
    const files = {
      certFile: join(dir, name, 'ca', 'cluster-ca.crt'),
      keyFile: join(dir, name, 'ca', 'cluster-ca.key'),
    };
    await writeClusterCa(files, first);
    let ca = first;
    let issuer = first.fingerprint;
    let trust: CaTrust | null = null;
    let restarts = -1;
    const start = async () => {
      const found = await readClusterCa(files);
      if (found === null) throw new Error(`${name} has no CA`);
      ca = found;
      trust = await readTrust(files.certFile, ca);
      // Certificates of another CA than the own one are issued anew at the start.
      issuer = ca.fingerprint;
      restarts += 1;
    };
    const kill = () => {
      trust = null;
    };
    const id = String(index + 1);
    const turn = async () => {
      if (trust === null) return;
      let wantsRestart = false;
      try {
        await followCaRotation(
          {
            store,
            files,
            self: () => ({ memberId: id, name }),
            ca: () => ca,
            trusted: trust.fingerprints,
            beginning: () => (index === 0 ? room.beginning() : null),
            fetchKey: async (fingerprint) => {
              for (const other of replicas) {
                const key = other.id !== id && other.isUp() ? await readCaKey(other, fingerprint) : null;
                if (key !== null) return key;
              }
              return null;
            },
            takeUp: async (next) => {
              ca = next;
              issuer = next.fingerprint;
            },
            restart: () => {
              wantsRestart = true;
            },
            failpoint: (point) => failpoint?.(name, point),
            logger: silentLogger,
          },
          NEVER,
        );
      } catch (error) {
        if (!(error instanceof Error) || error.message !== 'killed') throw error;
        kill();
      }
      if (wantsRestart && trust !== null) await start();
    };
    await start();
    return {
      id,
      name,
      files,
      ca: () => ca,
      trusts: () => trust?.fingerprints ?? [],
      issuer: () => issuer,
      isUp: () => trust !== null,
      restarts: () => restarts,
      turn,
      start,
      kill,
    };
  };

  for (const [index, name] of names.entries()) replicas.push(await createReplica(name, index));
  const [leader] = replicas;
  if (leader === undefined) throw new Error('a cluster needs a replica');
  const room = createCaRotation({
    store,
    certFile: leader.files.certFile,
    ca: leader.ca,
    members,
    joins: () => joins.count,
    ...{ isRestoring: () => false, isUpgrading: async () => false },
    createCa: async () => {
      const next = spare.shift();
      if (next === undefined) throw new Error('no CA is left');
      return next;
    },
    clock: { now: Date.now },
    logger: silentLogger,
    recordEvent: ({ type }) => events.push(type),
  });
  return { replicas, room, store, caRow, events, joins, remove: () => rm(dir, { recursive: true, force: true }) };
};

const toMember = ({ id, name, isUp }: RotatingReplica): LeadMember => {
  const isFirst = id === '1';
  return { id, name, isReady: isUp(), isLeader: isFirst, isSelf: isFirst, isVoter: true };
};
